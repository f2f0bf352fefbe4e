/**
 * A parcel is a message value that is encoded lazily: only if it leaves this process. A receiver must call
 * {@link ParcelKind.unpack} first, and read the message's bytes only if that returns nothing.
 */
export interface Parcel {
  readonly kind: { encode(value: unknown): Uint8Array };
  readonly value: unknown;
}

export type Payload = Uint8Array | Parcel;

/** Packs and unpacks the lazily encoded payloads of one message type. */
export class ParcelKind<Value> {
  /** @param encode Serializes a value. It must return newly allocated bytes. */
  constructor(readonly encode: (value: Value) => Uint8Array) {}

  /** @param value Must never change afterwards, because a receiver in this process gets the same object. */
  pack(value: Value): Parcel {
    return { kind: this, value };
  }

  /**
   * Returns the value that a sender in this process has packed, or `undefined` if the message has arrived as
   * bytes.
   */
  unpack({ parcel }: { readonly parcel?: Parcel | undefined }): Value | undefined {
    return parcel?.kind === this ? (parcel.value as Value) : undefined;
  }
}

export function isParcel(payload: Payload): payload is Parcel {
  return !ArrayBuffer.isView(payload);
}

export function encodedPayload(payload: Payload): Uint8Array {
  return isParcel(payload) ? payload.kind.encode(payload.value) : payload;
}
