import { integer } from "@quorate/options";

/** The highest stream limit that HTTP/2 can announce. */
const STREAMS_LIMIT = 2 ** 32 - 1;
const REQUEST_RATE_MAX = 1_000_000_000;

/** The options that limit clients' connections and request rates. Both gateways and members accept them. */
export const LIMIT_SETTINGS = {
  maxConnections: {
    schema: integer(1, 10_000_000).optional(),
    description:
      "Largest number of client connections; more are refused. It is never more than three quarters of the files that the process may open. Unless given: by --memory-limit, up to 50,000",
  },
  maxConnectionsPerAddress: {
    schema: integer(1, 10_000_000),
    description:
      "Largest number of connections from one IP address, which may be that of a load balancer; more are refused. One address never gets more than nine tenths of all allowed connections",
    default: 20_000,
  },
  maxConcurrentStreams: {
    schema: integer(0, STREAMS_LIMIT),
    description: "Largest number of calls that may run at once on one HTTP/2 connection. 0: no limit",
    default: 20_000,
  },
  userRequestRate: {
    schema: integer(0, REQUEST_RATE_MAX),
    description:
      "Rate limit: requests per second that each user may send to this gateway; more are refused with 'too many requests'. Lease renewals and open watches don't count. 0: no limit",
    default: 0,
  },
  connectionRequestRate: {
    schema: integer(0, REQUEST_RATE_MAX),
    description:
      "Rate limit: requests per second that a client may send over each connection, counted as for --user-request-rate. 0: no limit",
    default: 0,
  },
} as const;
