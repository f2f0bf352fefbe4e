import { utf8 } from "@quorate/base";
import { AccessError, QuorateError } from "@quorate/client";
import { writeKeepingLeases } from "./kept-leases";

const KEY = utf8("k");
const MISSING = new QuorateError("INVALID_ARGUMENT", "etcdserver: key not found", "definite", {
  failure: "key-not-found",
});
const DENIED = new AccessError("permission-denied", "PERMISSION_DENIED", "etcdserver: permission denied");

/**
 * Returns for each put whether it had `ignoreLease`.
 *
 * @param reads The count or the error of each read.
 */
async function putsAfter(reads: (number | Error)[], exists: boolean): Promise<boolean[]> {
  const puts: boolean[] = [];
  const range = (): Promise<unknown> => {
    const read = reads.shift();
    return read instanceof Error ? Promise.reject(read) : Promise.resolve({ count: read });
  };
  await writeKeepingLeases({ range } as never, [KEY], (keepsLease) => {
    puts.push(keepsLease(KEY));
    return keepsLease(KEY) && !exists ? Promise.reject(MISSING) : Promise.resolve();
  });
  return puts;
}

describe("writeKeepingLeases", () => {
  it.each<[string, (number | Error)[], boolean, boolean[]]>([
    ["keeps the lease of a key that exists", [1], true, [true]],
    ["creates a missing key", [0], false, [false]],
    ["creates a key that expires after the read", [1, 0], false, [true, false]],
    ["keeps the lease of a key that the user may not read", [DENIED], true, [true]],
    ["creates a key that the user may not read", [DENIED, DENIED], false, [true, false]],
  ])("%s", async (_title, reads, exists, puts) => {
    expect(await putsAfter(reads, exists)).toEqual(puts);
  });
});
