/**
 * A parcel is a message payload that is encoded lazily: only if the message leaves this process. A receiver
 * must first call {@link ParcelKind.unpack}, which returns the value if the sender is in this process. It may
 * read the message's bytes only if that call returns nothing.
 */
export interface Parcel {
  /** The message type, which knows how to encode the value. */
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
