import { KeyValue } from "@quorate/client";
import { snapshotRejectionReason, type OriginEvidence } from "./snapshot-origin";

function version(value: string, modRevision = 5): KeyValue {
  return new KeyValue({
    key: Buffer.from("k"),
    value: Buffer.from(value),
    createRevision: 2,
    modRevision,
    version: 2,
    lease: 0n,
  });
}

const equal = (value: string): OriginEvidence["sample"] => [{ live: version(value), saved: version(value) }];
const STRANGERS: OriginEvidence = {
  ...{ snapshotRevision: 10, liveRevision: 20, snapshotUid: undefined, liveUid: undefined },
  ...{ sample: equal("v"), sharesMember: false },
};
const SAME_UID = { snapshotUid: "a", liveUid: "a" };

it.each<[string, Partial<OriginEvidence>]>([
  ["the same kube-system, after all members were replaced", SAME_UID],
  ["an equal ciphertext", { sample: equal("k8s:enc:aescbc:v1:a:random") }],
  [
    "a key that has changed since",
    { ...SAME_UID, sample: [{ live: version("w", 11), saved: version("v") }] },
  ],
  ["an equal key and a shared member", { sharesMember: true }],
])("a snapshot is the cluster's past with %s", (_, facts) => {
  expect(snapshotRejectionReason({ ...STRANGERS, ...facts })).toBeUndefined();
});

it.each<[string, Partial<OriginEvidence>, string]>([
  [
    "another kube-system at the same addresses",
    { snapshotUid: "a", liveUid: "b", sharesMember: true },
    "has the UID a",
  ],
  ["a later revision", { ...SAME_UID, snapshotRevision: 21 }, "it has revision 21"],
  [
    "a clone that lacks a key",
    { ...SAME_UID, sample: [{ live: version("v"), saved: undefined }] },
    "it lacks k",
  ],
  [
    "a clone with another value",
    { ...SAME_UID, sample: [{ live: version("v"), saved: version("w") }] },
    "it lacks k",
  ],
  [
    "a clone with a later write",
    { ...SAME_UID, sample: [{ live: version("v"), saved: version("v", 6) }] },
    "it lacks k",
  ],
  [
    "a clone that lacks a key which has changed since",
    { ...SAME_UID, sample: [{ live: version("v", 11), saved: undefined }] },
    "it lacks k as this cluster wrote it at revision 2",
  ],
  ["equal keys alone", {}, "share no member"],
  ["a shared member alone", { sample: [], sharesMember: true }, "share no unchanged key"],
])("a snapshot is refused with %s", (_, facts, text) => {
  expect(snapshotRejectionReason({ ...STRANGERS, ...facts })).toContain(text);
});
