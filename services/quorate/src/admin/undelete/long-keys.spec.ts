import { KeyValue, QuorateError } from "@quorate/client";
import { withClient } from "../../connection/connection";
import { undeleteCommand } from "./undelete-command";

jest.mock("../../connection/connection");

afterEach(() => jest.restoreAllMocks());

describe("undelete", () => {
  it("writes nothing if the cluster refuses one of the keys for its length", async () => {
    const keys = ["a", "k".repeat(9000)].map((name) => {
      const [key, value] = [Buffer.from(name), Buffer.from("v")];
      const previous = new KeyValue({ key, value, createRevision: 2, modRevision: 2, version: 1, lease: 0n });
      return { key, revision: 3, previous };
    });
    const refusal = new QuorateError("INVALID_ARGUMENT", "key is too large", "definite");
    Object.defineProperty(refusal, "failure", { value: "key-too-large" });
    const client = {
      deletedKeys: () => ({ keys, lastRevision: 3, compactRevision: 0, more: false }),
      txn: jest.fn(() => ({ else: () => ({ commit: () => Promise.reject(refusal) }) })),
      get: async (wanted: Uint8Array) => keys.find(({ key }) => key === wanted)?.previous,
      range: async () => ({ header: { revision: 3 } }),
    };
    for (const output of [process.stdout, process.stderr]) jest.spyOn(output, "write").mockReturnValue(true);
    jest.mocked(withClient).mockImplementation((_flags, work) => work(client as never, {} as never));

    await expect(undeleteCommand().parseAsync(["", "--prefix", "--yes"], { from: "user" })).rejects.toThrow(
      "has 9000 bytes",
    );
    expect(client.txn).toHaveBeenCalledTimes(1);
  });
});
