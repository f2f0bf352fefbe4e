type Bytes = Uint8Array;
type Method = (this: Bytes, ...parameters: never[]) => unknown;

const TYPED_ARRAY = Object.getPrototypeOf(Uint8Array.prototype) as object;

/**
 * The functions that copy or move bytes in JavaScript: each with its owner, its name, and a function that
 * returns the bytes it reads.
 */
const COPY_FUNCTIONS: readonly (readonly [
  object,
  string,
  (self: Bytes, parameters: unknown[]) => unknown,
])[] = [
  [TYPED_ARRAY, "set", (_self, [source]) => source],
  [TYPED_ARRAY, "slice", (self, bounds) => self.subarray(...(bounds as number[]))],
  [TYPED_ARRAY, "copyWithin", (self, bounds) => self.subarray(...(bounds.slice(1) as number[]))],
  [Buffer.prototype as object, "copy", (self, bounds) => self.subarray(...(bounds.slice(2) as number[]))],
  [Object.getPrototypeOf(Uint8Array) as object, "from", (_self, [source]) => source],
  [Buffer, "from", (_self, [source]) => source],
  [Buffer, "concat", (_self, [parts]) => parts],
];

/**
 * Reports each copy of bytes in this thread, until it is disposed. Copies in native code are not seen.
 *
 * @param onCopy Gets the parts that are copied together.
 */
export function watchCopies(onCopy: (parts: readonly ArrayBufferView[]) => void): Disposable {
  /** The nesting depth. Copies that a copying function makes internally count as the same copy. */
  let depth = 0;
  const copying = <T>(source: unknown, copy: () => T): T => {
    depth += 1;
    try {
      const parts = (Array.isArray(source) ? source : [source]).filter((part) => ArrayBuffer.isView(part));
      if (depth === 1 && parts.length > 0) onCopy(parts);
      return copy();
    } finally {
      depth -= 1;
    }
  };
  const undo = new DisposableStack();
  const replace = (owner: object, name: string, replacement: unknown): void => {
    const before: unknown = Reflect.get(owner, name);
    Reflect.set(owner, name, replacement);
    undo.defer(() => void Reflect.set(owner, name, before));
  };
  for (const [owner, name, sourceOf] of COPY_FUNCTIONS) {
    const method = Reflect.get(owner, name) as Method;
    replace(owner, name, function (this: Bytes, ...parameters: never[]) {
      return copying(sourceOf(this, parameters), () => method.apply(this, parameters));
    });
  }
  const watched: Uint8ArrayConstructor = new Proxy(Uint8Array, {
    construct: (type, parameters: unknown[], subclass) =>
      copying(
        parameters[0],
        () => Reflect.construct(type, parameters, subclass === watched ? type : subclass) as object,
      ),
  });
  replace(globalThis, "Uint8Array", watched);
  return undo;
}

/** Counts how often `work` copies `value`, alone or within other bytes. */
export function countCopies(value: Bytes, work: () => void): number {
  const hasValue = ({ buffer, byteOffset, byteLength }: ArrayBufferView): boolean =>
    Buffer.from(buffer, byteOffset, byteLength).includes(value as Buffer);
  let copies = 0;
  using _watching = watchCopies((parts) => (copies += parts.filter(hasValue).length));
  work();
  return copies;
}
