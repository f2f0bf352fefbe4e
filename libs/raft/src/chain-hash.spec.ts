import { createLog } from "../testing/log-fixtures";
import { crcChainHash } from "./chain-hash";
import type { Entry } from "./types";

it("the chain hash covers the term, the index and the type of an entry", () => {
  const changes = [{}, { term: 2 }, { index: 2 }, { type: "empty" }, { type: "configuration" }];
  const hashes = changes.map((change) => crcChainHash(0, { ...createLog([1])[0]!, ...change } as Entry));
  expect(new Set(hashes).size).toBe(changes.length);
});
