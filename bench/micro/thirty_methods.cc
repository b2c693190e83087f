// An interface of 30 methods that are served and called, for its time to compile. With reflection it is a
// class, and otherwise 30 SingleHandlers.
#include <cstdint>
#include <string>

#include "grid/connection.h"
#include "handlers/single_handler.h"

#define TEN(F, n) F(n##0) F(n##1) F(n##2) F(n##3) F(n##4) F(n##5) F(n##6) F(n##7) F(n##8) F(n##9)
#define THIRTY(F) TEN(F, 1) TEN(F, 2) TEN(F, 3)

#ifdef __cpp_impl_reflection
#include "grid/remote.h"

#define RESPONSE(n)    \
  struct Info##n {     \
    std::string path;  \
    uint64_t size = 0; \
  };
#define METHOD(n) \
  virtual absl::StatusOr<Info##n> Stat##n(const std::string& path, uint64_t offset) = 0;
#define CALL(n) status.Update(disk.Stat##n.Blocking("/d1", 1).status());
#else
#define RESPONSE(n)                   \
  struct Request##n {                 \
    std::string path;                 \
    uint64_t offset = 0;              \
    MSGPACK_DEFINE_MAP(path, offset); \
  };                                  \
  struct Info##n {                    \
    std::string path;                 \
    uint64_t size = 0;                \
    MSGPACK_DEFINE_MAP(path, size);   \
  };                                  \
  constexpr grid::SingleHandler<Request##n, Info##n> kStat##n{grid::HandlerId{n}};
#define METHOD(n) \
  virtual absl::StatusOr<Info##n> Stat##n(const std::string& path, uint64_t offset) = 0;
#define SERVE(n)                                                               \
  status.Update(kStat##n.Register(server, [local](const Request##n& request) { \
    return local->Stat##n(request.path, request.offset);                       \
  }));
#define CALL(n) status.Update(kStat##n.CallBlocking(to, {"/d1", 1}).status());
#endif

THIRTY(RESPONSE)
struct Disk {
  virtual ~Disk() = default;
  THIRTY(METHOD)
};

absl::Status ServeAndCall(grid::Registrar& server, const std::shared_ptr<Disk>& local,
                          const grid::Connection& to) {
#ifdef __cpp_impl_reflection
  absl::Status status = grid::Serve<Disk>(server, local);
  const grid::Remote<Disk> disk(to);
#else
  absl::Status status;
  THIRTY(SERVE)
#endif
  THIRTY(CALL)
  return status;
}
