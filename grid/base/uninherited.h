// Uninherited: keeps a socket from the processes that this one starts: from other programs by
// CLOEXEC, and from forked children.
//
// A copy in a child would keep the port taken and the connection open after the process that serves
// them has ended. So the child gets a descriptor of the same number that refers to nothing. It is
// not closed, as objects that the child has inherited still hold its number.
//
//   Uninherited uninherited_{socket.native_handle()};   // must go before the socket is closed
#ifndef GRID_GRID_BASE_UNINHERITED_H_
#define GRID_GRID_BASE_UNINHERITED_H_

namespace grid::internal {

class Uninherited {
 public:
  explicit Uninherited(int socket);
  ~Uninherited();
  Uninherited(const Uninherited&) = delete;
  Uninherited& operator=(const Uninherited&) = delete;

 private:
  const int socket_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_UNINHERITED_H_
