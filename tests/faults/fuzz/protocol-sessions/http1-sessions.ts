import { randomChance, randomPick, type Prng } from "@quorate/base";
import { jsonText } from "./json-texts";
import { latin1, mostly, times, type Session } from "./session";

/** None of these can end the cluster, or make it dial an address, by doing its job. */
export const JSON_PATHS = (
  "kv/range kv/put kv/txn kv/deleterange kv/compaction watch lease/grant lease/keepalive lease/timetolive lease/revoke lock/lock " +
  "lock/unlock election/campaign election/proclaim election/observe election/resign auth/authenticate maintenance/status"
)
  .split(" ")
  .map((path) => `/v3/${path}`);

export const ODD_PATHS = [
  "/health?exclude=%",
  "/readyz/%ff",
  "/metrics",
  "/",
  "//",
  "*",
  "/v3/%00",
  "/__proto__",
  "http://[",
];

export const ODD_HEADERS: readonly (readonly [string, string])[] = [
  ["grpc-timeout", "1n"],
  ["grpc-timeout", "99999999H"],
  ["grpc-timeout", "x"],
  ["grpc-encoding", "gzip"],
  ["authorization", "a.b.c-d.e"],
  ["token", "\xff.\xfe"],
  ["traceparent", `00-${"1".repeat(32)}-${"2".repeat(16)}-01`],
  ["prefer", "handling=strict"],
  ["expect", "100-continue"],
  ["origin", "null"],
  ["upgrade", "websocket"],
  ["content-length", "1"],
  ["__proto__", "x"],
  ["x", "y".repeat(70_000)],
];

export function http1Session(prng: Prng): Session {
  return times(prng, 4, () => {
    const body = randomChance(prng, 0.1) ? times(prng, 20, () => jsonText(prng)).join("\n") : jsonText(prng);
    const isChunked = randomChance(prng, 0.2);
    const headers = [
      ["host", mostly(prng, "127.0.0.1", ["", "[", "a:b"], 0.05)],
      isChunked
        ? ["transfer-encoding", "chunked"]
        : ["content-length", `${mostly(prng, body.length, [0, 2 ** 22, 2 ** 40], 0.05)}`],
      ...(randomChance(prng, 0.3) ? [randomPick(prng, ODD_HEADERS)] : []),
    ];
    const line = `${mostly(prng, "POST", ["GET", "HEAD", "OPTIONS", "PUT"])} ${mostly(prng, randomPick(prng, JSON_PATHS), ODD_PATHS)} HTTP/1.1`;
    const content = isChunked ? `${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n` : body;
    return latin1([line, ...headers.map((header) => header.join(": ")), "", content].join("\r\n"));
  });
}
