// expect: the payload that opens a stream can't have an attachment
#include "handlers/stream_handler.h"

constexpr grid::StreamHandler<grid::WithAttachment<int>, int, int> kHandler{grid::HandlerId{9}};
