import { validateRange, type RangeRequest } from "@quorate/mvcc";
import type { Span } from "@quorate/service";
import { DecodeError, decodeRangeRequest, encodeRangeChunk } from "@quorate/wire";
import type { Abandonable, CallContext } from "../../call/api-method";
import type { KvApi } from "./kv-api";
import { RangeSlices } from "./range-slices";
import { definite, type RequestFailure } from "../../call/request-failure";

/** Receives the chunks of a stream. `end` or `fail` is the last call. */
export interface ChunkSink {
  /** @returns false if the next chunk should wait for `RangeStream.resume`. */
  write(chunk: Uint8Array): boolean;
  end(): void;
  fail(failure: RequestFailure): void;
}

/** Streams a range in chunks. Node, broker and gateway never hold more than one chunk. */
export class RangeStream implements Abandonable {
  readonly #slices: RangeSlices;
  readonly #span: Span | undefined;
  #waiting = false;

  constructor(
    call: { readonly request: RangeRequest; readonly bytes: Uint8Array },
    context: CallContext,
    { kv, sink }: { readonly kv: KvApi; readonly sink: ChunkSink },
  ) {
    const { span, parts } = kv.startRange("kv.range-stream", context);
    this.#span = span;
    this.#slices = new RangeSlices(call, parts, {
      kv,
      listener: {
        part: (kvs, end) => {
          const hasRoom = sink.write(encodeRangeChunk(kvs, end));
          if (end !== undefined) {
            span?.end();
            return sink.end();
          }
          if (hasRoom) this.next();
          else this.#waiting = true;
        },
        fail: (failure) => {
          span?.fail(failure.code);
          span?.end();
          sink.fail(failure);
        },
      },
    });
  }

  /** Requests the next chunk. */
  next(): void {
    this.#slices.next();
  }

  /** Called when the sink has room again. */
  resume(): void {
    if (!this.#waiting) return;
    this.#waiting = false;
    this.next();
  }

  abandon(): void {
    this.#waiting = false;
    this.#slices.abandon();
    this.#span?.end();
  }
}

/**
 * Starts etcd 3.7's RangeStream. Its chunks merge to the response of Range.
 *
 * @returns `undefined` if the request failed at once.
 */
export function startRangeStream(
  bytes: Uint8Array,
  context: CallContext,
  dependencies: { readonly kv: KvApi; readonly sink: ChunkSink },
): RangeStream | undefined {
  const { sink } = dependencies;
  let request: RangeRequest;
  try {
    request = decodeRangeRequest(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    sink.fail(definite("malformed", error.message));
    return undefined;
  }
  const failure = refusalOf(request);
  if (failure !== undefined) {
    sink.fail(failure);
    return undefined;
  }
  const stream = new RangeStream({ request, bytes }, context, dependencies);
  stream.next();
  return stream;
}

function refusalOf(request: RangeRequest): RequestFailure | undefined {
  const error = validateRange(request);
  if (error !== undefined) return definite(error.code);
  if (request.sortTarget !== "key" || request.sortOrder === "descend") {
    return definite("unimplemented", "RangeStream does not support custom sort orders");
  }
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if ([minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some((bound) => bound !== 0)) {
    return definite("unimplemented", "RangeStream does not support revision filters");
  }
  return undefined;
}
