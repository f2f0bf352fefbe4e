import { decodeUtf8, utf8 } from "@quorate/base";
import { decodeObject } from "@quorate/kubernetes";
import * as fc from "fast-check";
import { Writer } from "protobufjs/minimal";
import { differOnlyInStatus, withLiveStatus } from "./live-status";

type Field = readonly [number, Uint8Array | string | number];

function message(...fields: readonly Field[]): Uint8Array {
  const writer = new Writer();
  for (const [field, value] of fields)
    if (typeof value === "number") writer.uint32(field * 8).int32(value);
    else writer.uint32(field * 8 + 2).bytes(Buffer.from(value));
  return writer.finish();
}

/** Field 99 is one that no Kubernetes has. */
function stored(kind: string, replicas: number, generation: number, readyReplicas?: number): Buffer {
  const status: Field[] = readyReplicas === undefined ? [] : [[3, message([7, readyReplicas])]];
  const object = message(
    [1, message([1, "web"], [7, generation], [99, "m"])],
    [2, message([1, replicas], [99, "s"])],
    ...status,
    [99, "o"],
  );
  return Buffer.concat([
    utf8("k8s\0"),
    message([1, message([1, "apps/v1"], [2, kind])], [2, object], [3, ""], [4, ""]),
  ]);
}

const deployment = (replicas: number, generation: number, ready?: number): Buffer =>
  stored("Deployment", replicas, generation, ready);

describe("the live status", () => {
  it.each([200, undefined])(
    "is spliced into protobuf, whose other bytes stay, and the generation goes on: %s",
    (ready) => {
      const spliced = withLiveStatus(deployment(3, 4, 3), deployment(0, 127, ready));
      expect(Buffer.from(spliced!)).toEqual(deployment(3, 128, ready));
      expect(differOnlyInStatus(spliced!, deployment(3, 4, 3))).toBe(true);
      expect(differOnlyInStatus(spliced!, deployment(0, 128, ready))).toBe(false);
    },
  );

  it("may be none, and the generation goes on all the same", () => {
    const policy = (generation: number): Uint8Array => {
      const type = message([1, "networking.k8s.io/v1"], [2, "NetworkPolicy"]);
      return Buffer.concat([utf8("k8s\0"), message([1, type], [2, message([1, message([7, generation])])])]);
    };
    expect(Buffer.from(withLiveStatus(policy(1), policy(5))!)).toEqual(policy(6));
  });

  it("is spliced into JSON, whose other members keep their text", () => {
    const json = (generation: number, spec: string, status: string): Uint8Array =>
      utf8(
        `{"apiVersion":"a/v1","kind":"K","metadata":{"generation":${generation},"name":"x"},"spec":${spec},"status":${status}}`,
      );
    const spec = String.raw`{"9":1.0,"1":9007199254740993,"status":"\u003c\"},\\"}`;
    expect(decodeUtf8(withLiveStatus(json(1, spec, "{}"), json(5, "2", '{"a":[1,{}]}'))!)).toBe(
      decodeUtf8(json(6, spec, '{"a":[1,{}]}')),
    );
  });

  it("replaces the old one in any JSON, and nothing else", async () => {
    const parts = fc.record({ spec: fc.jsonValue(), status: fc.jsonValue() }, { requiredKeys: [] });
    const encoded = (members: object): Uint8Array =>
      utf8(JSON.stringify({ ...members, apiVersion: "a/v1", kind: "K" }, null, 1));
    await fc.assert(
      fc.property(parts, parts, (past, live) => {
        const spliced = withLiveStatus(encoded(past), encoded(live))!;
        expect(decodeObject(spliced)).toEqual(
          decodeObject(encoded({ spec: past.spec, status: live.status })),
        );
      }),
    );
  });

  it("can't be kept in an encrypted value, in an unknown kind, or in another format", () => {
    const json = utf8('{"apiVersion":"apps/v1","kind":"Deployment","status":{}}');
    expect([
      withLiveStatus(utf8("k8s:enc:a"), deployment(1, 1)),
      withLiveStatus(stored("Unknown", 1, 1, 1), stored("Unknown", 2, 2, 2)),
      withLiveStatus(deployment(1, 1, 1), json),
    ]).toEqual([undefined, undefined, undefined]);
  });
});
