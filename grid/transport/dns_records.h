// Looks up all DNS records of a name, for the discovery of members.
#ifndef GRID_GRID_TRANSPORT_DNS_RECORDS_H_
#define GRID_GRID_TRANSPORT_DNS_RECORDS_H_

#include <string>

#include "absl/functional/any_invocable.h"
#include "grid/transport/network.h"
#include "serialization/bytes.h"

namespace grid::internal {

// Implements Network::LookUp with the system's resolver. A lookup can't be interrupted, so it runs
// on a thread of its own. The caller must limit how many run at a time.
void LookUpRecords(const std::string& name, DnsType type, absl::AnyInvocable<void(DnsResult)> done);

// Returns the SRV records in a DNS response (RFC 1035 and 2782). kUnavailable if it is malformed.
DnsResult ParseSrvResponse(BytesView response);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_DNS_RECORDS_H_
