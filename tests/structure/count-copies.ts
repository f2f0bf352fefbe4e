type Bytes = Uint8Array;
type Method = (this: Bytes, ...parameters: never[]) => unknown;

const TYPED_ARRAY = Object.getPrototypeOf(Uint8Array.prototype) as object;

/** The ways to copy bytes in JavaScript, and what each of them reads. */
const WAYS: readonly (readonly [object, string, (self: Bytes, parameters: unknown[]) => unknown])[] = [
  [TYPED_ARRAY, "set", (_self, [source]) => source],
  [TYPED_ARRAY, "slice", (self, bounds) => self.subarray(...(bounds as number[]))],
  [TYPED_ARRAY, "copyWithin", (self, bounds) => self.subarray(...(bounds.slice(1) as number[]))],
  [Buffer.prototype as object, "copy", (self, bounds) => self.subarray(...(bounds.slice(2) as number[]))],
  [Object.getPrototypeOf(Uint8Array) as object, "from", (_self, [source]) => source],
  [Buffer, "from", (_self, [source]) => source],
  [Buffer, "concat", (_self, [parts]) => parts],
];

/** Counts how often `work` copies `value`, alone or within other bytes. Copies in native code are not seen. */
export function countCopies(value: Bytes, work: () => void): number {
  let copies = 0;
  const count = (source: unknown): void => {
    if (Array.isArray(source)) return source.forEach(count);
    if (!ArrayBuffer.isView(source)) return;
    if (Buffer.from(source.buffer, source.byteOffset, source.byteLength).includes(value as Buffer))
      copies += 1;
  };
  using undo = new DisposableStack();
  const replace = (owner: object, name: string, by: unknown): void => {
    const before: unknown = Reflect.get(owner, name);
    Reflect.set(owner, name, by);
    undo.defer(() => void Reflect.set(owner, name, before));
  };
  for (const [owner, name, sourceOf] of WAYS) {
    const method = Reflect.get(owner, name) as Method;
    replace(owner, name, function (this: Bytes, ...parameters: never[]) {
      count(sourceOf(this, parameters));
      return method.apply(this, parameters);
    });
  }
  const construct = (target: Uint8ArrayConstructor, parameters: unknown[]): object => {
    count(parameters[0]);
    return Reflect.construct(target, parameters) as object;
  };
  replace(globalThis, "Uint8Array", new Proxy(Uint8Array, { construct }));
  work();
  return copies;
}
