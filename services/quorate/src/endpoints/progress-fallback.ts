/**
 * When the client replays past events, it knows that it has all of them once the server reports progress up
 * to the current revision. Old releases of etcd report progress unreliably. Most of them answer a progress
 * request immediately, ahead of the events, so the history looks empty. Some never answer for a range without
 * events.
 *
 * With such a server, a watcher requests all events of the store, and the client filters them. Every revision
 * has an event, so the events themselves show the progress. It would be cheaper to wait for a pause in the
 * events, but then a slow server would truncate the history unnoticed.
 */
import { compareBytes, EMPTY_BYTES } from "@quorate/base";
import type { WatchStream } from "@quorate/client/internal";
import { GrpcCode, type GrpcConnection } from "@quorate/grpc";
import { decodeMessage, etcdserverpb, grpcPathOf, mvccpb } from "@quorate/protocol";

type EventSelection = Pick<Parameters<WatchStream["create"]>[0], "range" | "noPut" | "noDelete">;

export const ALL_EVENTS_SELECTION: EventSelection = {
  range: { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) },
  noPut: false,
  noDelete: false,
};

export const UNFILTERED_WATCH_ADVICE =
  "Unless the server reports etcd 3.4.31, 3.5.13 or later, reading the history needs a user who may read all keys";

const STATUS_TIMEOUT_MS = 5000;
/**
 * The gRPC status codes which mean that the Status call got no real response, so the server's version is
 * unknown. Any other error means that the server refused the call. Such a server can't be an old etcd
 * release, because old releases give their status to everybody.
 */
const NO_RESPONSE_CODES: ReadonlySet<number> = new Set([
  GrpcCode.CANCELLED,
  GrpcCode.DEADLINE_EXCEEDED,
  GrpcCode.INTERNAL,
  GrpcCode.UNAVAILABLE,
]);

/**
 * Returns true if the server's version is known to report watch progress reliably. Returns false if the
 * server doesn't respond, because client-side filtering is correct with every server.
 */
export async function hasReliableProgress(
  connection: Pick<GrpcConnection, "call">,
  token: string | undefined,
): Promise<boolean> {
  const path = grpcPathOf("etcdserverpb.Maintenance/Status");
  const [code, bytes] = await new Promise<[number, Uint8Array]>((resolve) => {
    connection.call(path, EMPTY_BYTES, { timeoutMs: STATUS_TIMEOUT_MS, token }, (status, response) =>
      resolve([status.code, response ?? EMPTY_BYTES]),
    );
  });
  if (code !== 0) return !NO_RESPONSE_CODES.has(code);
  const { version } = decodeMessage("StatusResponse", etcdserverpb.StatusResponse, bytes);
  const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  if (major !== 3) return major > 3;
  return minor > 5 || (minor === 5 && patch >= 13) || (minor === 4 && patch >= 31);
}

/**
 * True if the server would have sent this event to a watcher with the given key range and the given `noPut`
 * and `noDelete` filters.
 */
export function isSelectedBy(
  { range: { key: start, rangeEnd: end }, noPut, noDelete }: EventSelection,
  { type, kv }: mvccpb.Event.$Properties,
): boolean {
  if (type === mvccpb.Event.EventType.DELETE ? noDelete : noPut) return false;
  const key = kv?.key ?? EMPTY_BYTES;
  if (end === undefined) return compareBytes(key, start) === 0;
  const isUnbounded = end.length === 1 && end[0] === 0;
  return compareBytes(key, start) >= 0 && (isUnbounded || compareBytes(key, end) < 0);
}
