import { Writer } from "protobufjs/minimal";
import { placeInNamespace } from "./kubernetes-objects";
import { isBeingDeleted } from "./kubernetes-values";

describe("the keys of the namespace shop", () => {
  it.each([
    "namespaces/shop",
    "pods/shop/web-1",
    "events/shop/web-1.17a",
    "services/specs/shop/web",
    "services/endpoints/shop/web",
    "example.com/databases/shop/orders",
  ])("include %s", (path) => expect(placeInNamespace(path, "shop")).toBeDefined());

  it.each([
    "namespaces/shop2",
    "pods/shop2/web",
    "pods/default/shop",
    "clusterroles/shop",
    "services/specs/default/shop",
    // A custom resource without a namespace, whose plural is "shop", and one whose name is.
    "example.com/shop/global",
    "example.com/tenants/shop",
  ])("don't include %s", (path) => expect(placeInNamespace(path, "shop")).toBeUndefined());

  it("are not confused with a resource of the namespace's name", () => {
    expect(placeInNamespace("services/specs/default/web", "specs")).toBeUndefined();
    expect(placeInNamespace("example.com/pods/default/web", "pods")).toBeUndefined();
  });
});

describe("isBeingDeleted", () => {
  const field = (number: number, ...parts: Uint8Array[]): Uint8Array =>
    Writer.create()
      .uint32((number << 3) | 2)
      .bytes(Buffer.concat(parts))
      .finish();
  const time = Uint8Array.of(8, 1);
  const generation = Uint8Array.of(7 << 3, 5);
  const protobuf = (...metadata: Uint8Array[]): Buffer =>
    Buffer.concat([
      Buffer.from("k8s\0"),
      field(1, field(2, Buffer.from("Pod"))),
      field(2, field(1, generation, ...metadata), field(9, time)),
    ]);

  it.each<[string, Uint8Array | string, boolean]>([
    ["protobuf with the mark", protobuf(field(8, time), field(9, time)), true],
    ["protobuf without it", protobuf(field(8, time)), false],
    ["protobuf that is cut short", protobuf(field(9, time)).subarray(0, 16), false],
    ["JSON with the mark", '{"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"}}', true],
    [
      "JSON that only mentions it",
      '{"metadata":{"deletionTimestamp":null},"spec":{"deletionTimestamp":"x"}}',
      false,
    ],
    ["text that is no JSON", "{deletionTimestamp", false],
    ["CBOR with the mark", Buffer.from("\xd9\xd9\xf7\xa1\x51deletionTimestamp\x41x", "latin1"), true],
    ["an empty value", "", false],
  ])("judges %s", (_, value, expected) => expect(isBeingDeleted(Buffer.from(value))).toBe(expected));
});
