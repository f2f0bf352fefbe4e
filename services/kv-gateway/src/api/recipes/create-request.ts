import type { KeyRange, Revision } from "@quorate/mvcc";
import type { WatchRequest } from "@quorate/wire";

/** Makes the request for a watcher of plain events. */
export function createRequest(
  watchId: bigint,
  range: KeyRange,
  startRevision: number,
  { noPut = false }: { readonly noPut?: boolean } = {},
): WatchRequest {
  return {
    kind: "create",
    range,
    startRevision: startRevision as Revision,
    watchId,
    prevKv: false,
    progressNotify: false,
    fragment: false,
    noPut,
    noDelete: false,
  };
}
