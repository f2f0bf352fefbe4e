// Applications may have a `Transport` of their own, which knows only bytes. So parcels have optional methods,
// and these functions choose.
import { encodedPayload, isParcel, type Payload } from "@quorate/base";
import type { PublishOptions, RequestOptions, RequestResult, Transport } from "./transport";

/** Like {@link Transport.publish}. A parcel is encoded only if it leaves this process. */
export function publishPayload(
  transport: Transport,
  subject: string,
  payload: Payload,
  options?: PublishOptions,
): boolean {
  if (isParcel(payload) && transport.publishParcel?.(subject, payload, options) === true) return true;
  return transport.publish(subject, encodedPayload(payload), options);
}

/** Like {@link Transport.request}. A parcel is encoded only if it leaves this process. */
export function requestPayload(
  transport: Transport,
  subject: string,
  payload: Payload,
  options: RequestOptions,
  callback: (result: RequestResult) => void,
): void {
  if (isParcel(payload) && transport.requestParcel?.(subject, payload, options, callback) === true) return;
  transport.request(subject, encodedPayload(payload), options, callback);
}
