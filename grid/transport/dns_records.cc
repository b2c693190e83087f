#include "grid/transport/dns_records.h"

#include <netdb.h>
#include <resolv.h>

#include <algorithm>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/transport/name_lookup.h"
#include "handlers/internal/resources.h"
#include "serialization/internal/big_endian.h"

namespace grid::internal {
namespace {

DnsResult LookUpSrv(const std::string& name) {
  struct __res_state resolver {};
  if (res_ninit(&resolver) != 0)
    return absl::UnavailableError("can't read the resolver's settings");
  std::vector<uint8_t> response(NS_MAXMSG);
  const int size = res_nsearch(&resolver, name.c_str(), ns_c_in, ns_t_srv, response.data(),
                               static_cast<int>(response.size()));
  const int error = resolver.res_h_errno;
  res_nclose(&resolver);
  if (size < 0) return absl::UnavailableError(hstrerror(error));
  response.resize(std::min(response.size(), static_cast<size_t>(size)));
  return ParseSrvResponse(response);
}

DnsResult LookUpAddresses(const std::string& name) {
  const NameLookup::Addresses addresses = NameLookup::AskSystem(name);
  if (!addresses.ok()) return addresses.status();
  std::vector<DnsRecord> records;
  for (const auto& address : *addresses) records.push_back({.host = address.to_string()});
  return records;
}

}  // namespace

DnsResult ParseSrvResponse(BytesView response) {
  const auto malformed = [] { return absl::UnavailableError("the DNS response is malformed"); };
  if (response.size() < NS_HFIXEDSZ) return malformed();
  const uint8_t* const begin = response.data();
  const uint8_t* const end = begin + response.size();
  const int questions = LoadBig<uint16_t>(begin + 4), answers = LoadBig<uint16_t>(begin + 6);
  const uint8_t* at = begin + NS_HFIXEDSZ;
  std::vector<DnsRecord> records;
  for (int i = 0; i < questions + answers; ++i) {
    const int name_size = dn_skipname(at, end);
    const int fixed_size = i < questions ? NS_QFIXEDSZ : NS_RRFIXEDSZ;
    if (name_size < 0 || end - at < name_size + fixed_size) return malformed();
    const uint16_t type = LoadBig<uint16_t>(at + name_size);
    at += name_size + fixed_size;
    if (i < questions) continue;
    const uint16_t data_size = LoadBig<uint16_t>(at - 2);
    if (end - at < data_size) return malformed();
    const uint8_t* const data = std::exchange(at, at + data_size);
    if (type != ns_t_srv) continue;
    // Priority, weight and port come before the target.
    char target[NS_MAXDNAME];
    if (data_size < 7 || dn_expand(begin, end, data + 6, target, sizeof(target)) < 0) {
      return malformed();
    }
    // An empty target means that the service is not offered.
    if (target[0] != '\0') records.push_back({.host = target, .port = LoadBig<uint16_t>(data + 4)});
  }
  return records;
}

void LookUpRecords(const std::string& name, DnsType type,
                   absl::AnyInvocable<void(DnsResult)> done) {
  const auto shared = std::make_shared<absl::AnyInvocable<void(DnsResult)>>(std::move(done));
  try {
    internal::NamedThread("grid-dns", [name, type, shared] {
      (*shared)(type == DnsType::kSrv ? LookUpSrv(name) : LookUpAddresses(name));
    }).detach();
  } catch (const std::system_error& error) {
    (*shared)(absl::UnavailableError(
        absl::StrCat("can't start a thread for the lookup: ", error.what())));
  }
}

}  // namespace grid::internal
