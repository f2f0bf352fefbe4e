import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ACTIVE_RECORD, NO_RECORD } from "@quorate/lifecycle";
import { readNodeDirectory } from "../node-directory";
import { writeRecord } from "../record/record-file";
import { installStagedData } from "./staged-data";

const NAMES = ["lifecycle.json", "raft", "state"];

it.each([0, 1, 2, 3])(
  "a start finishes placing the first data after a crash that left %i files moved",
  (moved) => {
    using stack = new DisposableStack();
    const dir = stack.adopt(mkdtempSync(join(tmpdir(), "first-data-")), (path) =>
      rmSync(path, { recursive: true }),
    );
    const whole = join(dir, "initial-backup.done");
    writeRecord(dir, { ...NO_RECORD, directoryId: "d" });
    writeRecord(whole, { ...ACTIVE_RECORD, directoryId: "d" });
    for (const name of ["raft", "state"]) mkdirSync(join(whole, name));
    for (const name of NAMES.slice(0, moved)) renameSync(join(whole, name), join(dir, name));

    expect(readNodeDirectory(dir).unfinished).toBe("initial-backup");
    installStagedData(dir);
    expect(readNodeDirectory(dir)).toMatchObject({ unfinished: undefined, contents: "member" });
    expect(readdirSync(dir)).toEqual(NAMES);
  },
);
