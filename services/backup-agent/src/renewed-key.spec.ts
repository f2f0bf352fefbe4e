import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { BackupKey } from "@quorate/backup";
import { followKeyFile } from "./renewed-key";

const directory = mkdtempSync(join(tmpdir(), "quorate-key-"));
afterAll(() => rmSync(directory, { recursive: true }));

it("a replaced encryption key counts only when it is whole and has stopped changing", async () => {
  const path = join(directory, "key");
  const [use, warn] = [jest.fn(), jest.fn()];
  using file = followKeyFile(path, new BackupKey(Buffer.alloc(32)), use, { warn }, new VirtualTime());
  await file.check(); // it is missing
  for (const bytes of [16, 16, 16, 32]) {
    writeFileSync(path, "ab".repeat(bytes), { mode: 0o600 });
    await file.check();
  }
  expect(use).not.toHaveBeenCalled();
  expect(warn).toHaveBeenCalledTimes(2);
  await file.check();
  expect(use.mock.calls).toMatchObject([[{ id: new BackupKey(Buffer.alloc(32, 0xab)).id }]]);
});
