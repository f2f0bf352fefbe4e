import { EMPTY_BYTES, type Instant } from "@quorate/base";
import { GONE, INSTANCE_HEADER } from "../core/instance-subjects";
import type { Headers, RequestOptions, RequestResult } from "../transport";
import type { Instance } from "./instance";

export interface InstanceRequestOptions extends RequestOptions {
  /**
   * False marks the request as a read, which may be sent to several instances. Any other request is treated
   * as a write, and reaches at most one instance.
   */
  readonly isWrite?: boolean;
}

/**
 * A request inside a `Route`. Until its callback runs, it is either in the `RequestQueue` or in flight at one
 * or more instances.
 */
export interface RoutedRequest {
  /**
   * `undefined` means that nothing is sent: the caller only waits until an instance is selected, and then
   * gets an empty response.
   */
  readonly payload: Uint8Array | undefined;
  readonly options: InstanceRequestOptions;
  readonly callback: (result: RequestResult) => void;
  readonly deadline: Instant;
  /** The instances to which the request was sent. */
  readonly receivers: Instance<RoutedRequest>[];
}

export function emptyResponse(headers: Headers | undefined): RequestResult {
  return { kind: "answer", payload: EMPTY_BYTES, headers };
}

/** True if `result` proves that a message to the subject of a single instance did not reach any service. */
export function isUndelivered(result: RequestResult): boolean {
  return result.kind === "answer"
    ? result.headers?.[INSTANCE_HEADER] === GONE
    : result.kind === "no-responders";
}
