/** The constructor of an error that a decoder may throw. */
// Parameters of constructors are contravariant: `never` accepts every class.
export type ErrorClass = abstract new (...parameters: never) => Error;

/** A decoder and its promises for any input. */
export interface FuzzTarget<Value = unknown> {
  /** The name of its directory in the corpus, and on the command line. */
  readonly name: string;
  /** Throws only the declared errors. It may also refuse an input by a value such as `undefined`. */
  decode(input: Uint8Array): Value;
  readonly declares: readonly ErrorClass[];
  /**
   * The encoder, if there is one. Its bytes must decode to an equal value. `undefined`: this value is never
   * encoded.
   */
  encode?(value: Value): Uint8Array | undefined;
  /** Whether the input is a protobuf message, which must skip unknown fields. */
  readonly skipsUnknownFields?: boolean;
  /** The most bytes of objects for each byte of input. Default: {@link HEAP_PER_BYTE}. */
  readonly heapPerByte?: number;
  /** The most bytes of buffers for each byte of input. Default: {@link EXTERNAL_PER_BYTE}. */
  readonly externalPerByte?: number;
  /** Valid inputs, as different as possible. */
  seeds(): readonly Uint8Array[];
  /** Words of the format that random mutations would not find. */
  readonly dictionary?: readonly Uint8Array[];
}

/** An empty message in a list takes two bytes, but an object with several fields in memory. */
export const HEAP_PER_BYTE = 1024;

export const EXTERNAL_PER_BYTE = 4;

/** Keeps the type of `value` between `decode` and `encode`. A list of targets has lost it. */
export function fuzzTarget<Value>(target: FuzzTarget<Value>): FuzzTarget {
  const { encode } = target;
  const { encode: _encode, ...rest } = target;
  return encode === undefined
    ? { ...rest }
    : { ...rest, encode: (value) => encode.call(target, value as Value) };
}
