import { utf8 } from "@quorate/base";
import { KeyValue, prefix } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";
import type { PastKeys } from "./past-keys";
import { planUndo } from "./undo-plan";
import { ValueSpool } from "./value-spool";

function keyValue(key: string, modRevision: number, version: number): KeyValue {
  const fields = { key: utf8(key), value: utf8(`${modRevision}`), createRevision: 2, modRevision, version };
  return new KeyValue({ ...fields, lease: 0n } as unknown as ConstructorParameters<typeof KeyValue>[0]);
}

/** The keys were read at revision 10, but the revisions up to 12 may also be from before the time. */
async function actions(isUnseen: boolean): Promise<string[]> {
  const current = [keyValue("after", 13, 2), keyValue("near", 11, 2)];
  const page = {
    revision: 10,
    latestRevision: 12,
    keyValues: [keyValue("after", 2, 1), keyValue("near", 2, 1)],
  };
  const past = {
    pages: [page],
    pagesAt: () => Promise.reject(new CommandError("compacted")),
  } as unknown as PastKeys;
  const client = {
    get: async (key: Uint8Array) => current.find(({ keyText }) => keyText === Buffer.from(key).toString()),
    range: async () => ({ header: { revision: 20 }, count: 2, keyValues: [] }),
  } as unknown as Parameters<typeof planUndo>[2];
  const request = {
    selection: { range: prefix("") },
    kubernetesPrefix: undefined,
    replaced: [],
    earlierPlanAt: undefined,
  };
  const { steps } = await planUndo(past, { ...request, isUnseen }, client, new ValueSpool());
  return steps.map(({ action, past: { keyText } }) => `${action} ${keyText}`);
}

it("an undo overwrites a key that may be from before its time only after its plan was seen", async () => {
  expect(await actions(true)).toEqual(["overwrite after", "uncertain near"]);
  expect(await actions(false)).toEqual(["overwrite after", "overwrite near"]);
});
