// expect only: needs reflection: link grid::reflection, or use -std=c\+\+26 -freflection
#include "grid/remote.h"
