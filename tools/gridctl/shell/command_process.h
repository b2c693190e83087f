// CommandProcess: the child process that runs the commands of gridctl shell, and keeps their connection.
//
// Commands such as trace and watch run until a signal ends their process. So Ctrl-C ends the child, and
// the next command starts another one. The calling process must have no threads.
#ifndef GRID_TOOLS_GRIDCTL_SHELL_COMMAND_PROCESS_H_
#define GRID_TOOLS_GRIDCTL_SHELL_COMMAND_PROCESS_H_

#include <sys/types.h>

#include <string>
#include <vector>

namespace grid::tools {

class CommandProcess {
 public:
  CommandProcess() = default;
  ~CommandProcess() { End(); }
  CommandProcess(const CommandProcess&) = delete;
  CommandProcess& operator=(const CommandProcess&) = delete;

  // As RunCommand. After a signal the status is 128 plus its number. The command shares standard
  // input only if that is a terminal.
  int Run(const std::vector<std::string>& arguments);

 private:
  bool Start();
  int End();  // returns the child's status

  pid_t child_ = -1;
  int socket_ = -1;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_SHELL_COMMAND_PROCESS_H_
