import type { HttpRequest } from "@quorate/service";
import type { IncompleteRequest, IncompleteRequests } from "../../middleware/limits/incomplete-requests";

export interface BodyLimits {
  /** The largest body, in bytes. */
  readonly bytesMax: number;
}

/** The body, or the reason why there is none. `too-many`: too many bodies are incomplete. `gone`: the client has disconnected. */
export type BodyResult = Uint8Array | "too-large" | "too-late" | "too-many" | "gone";

/**
 * A body that is too large is read and discarded, up to this many times the limit. So a client that reads only after it has sent everything
 * gets the error. The connection of a client that sends even more is closed.
 */
const DISCARD_FACTOR = 4;

/** Reads a whole body. `done` is called once. @param incomplete Limits the bodies that have arrived in part. */
export function readBody(
  request: HttpRequest,
  { bytesMax }: BodyLimits,
  incomplete: IncompleteRequests,
  done: (result: BodyResult) => void,
): void {
  const chunks: Buffer[] = [];
  let bytes = 0;
  let open = true;
  const finish = (result: BodyResult): void => {
    if (!open) return;
    open = false;
    incomplete.release(held);
    done(result);
    chunks.length = 0;
  };
  const held: IncompleteRequest = { giveUp: finish };
  incomplete.hold(held, 0); // the time for the body begins with the end of the headers
  request.on("data", (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > bytesMax) chunks.length = 0;
    else if (open) {
      chunks.push(chunk);
      incomplete.hold(held, bytes);
    }
    if (bytes > DISCARD_FACTOR * bytesMax) request.destroy();
  });
  request.on("end", () => finish(bytes > bytesMax ? "too-large" : whole(chunks)));
  request.on("close", () => finish("gone"));
}

function whole(chunks: readonly Buffer[]): Uint8Array {
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}
