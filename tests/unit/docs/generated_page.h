// Compares a generated page of the manual with the text that the code gives today.
#ifndef GRID_TESTS_UNIT_DOCS_GENERATED_PAGE_H_
#define GRID_TESTS_UNIT_DOCS_GENERATED_PAGE_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string>
#include <vector>

#include "tests/unit/docs/markdown.h"

namespace grid::docs {

// With the variable GRID_WRITE_PAGES, the page is rewritten first. A failure recommends `command`.
inline void ExpectCurrent(const std::string& page, const std::string& text,
                          const std::string& command) {
  if (std::getenv("GRID_WRITE_PAGES") != nullptr) std::ofstream(SourcePath(page)) << text;
  const std::vector<std::string> committed = Lines(ReadSource(page)), wanted = Lines(text);
  if (committed == wanted) return;
  const auto [is, should] = std::ranges::mismatch(committed, wanted);
  ADD_FAILURE() << page << " is out of date, from line " << is - committed.begin() + 1 << ":"
                << "\n  the page has:  " << (is == committed.end() ? "(its end)" : *is)
                << "\n  the code gives: " << (should == wanted.end() ? "(its end)" : *should)
                << "\nRewrite the page, and commit it:\n  " << command;
}

}  // namespace grid::docs

#endif  // GRID_TESTS_UNIT_DOCS_GENERATED_PAGE_H_
