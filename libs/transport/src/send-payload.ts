// A parcel is a message that is passed as an object within a process. An application may implement its own
// `Transport` that supports only bytes, so the parcel methods of `Transport` are optional. The functions
// below use a parcel method if they can, and otherwise send the encoded bytes.
import { encodedPayload, isParcel, type Payload } from "@quorate/base";
import type { PublishOptions, RequestOptions, RequestResult, Transport } from "./transport";

/**
 * Like {@link Transport.publish}, but also accepts a parcel (a message object), which is encoded only if it
 * leaves this process.
 */
export function publishPayload(
  transport: Transport,
  subject: string,
  payload: Payload,
  options?: PublishOptions,
): boolean {
  if (isParcel(payload) && transport.publishParcel?.(subject, payload, options) === true) return true;
  return transport.publish(subject, encodedPayload(payload), options);
}

/**
 * Like {@link Transport.request}, but also accepts a parcel (a message object), which is encoded only if it
 * leaves this process.
 */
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
