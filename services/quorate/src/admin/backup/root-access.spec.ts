import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type * as Fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { becomeUser } from "@quorate/member";
import type * as Member from "@quorate/member";
import { adminDirectory, readableMember } from "../../connection/installation";
import type * as Installation from "../../connection/installation";
import { AdminFiles, PLAN_FILE } from "../../installation/admin-files";
import { CommandError } from "../../terminal/command-error";
import { becomeInstalledUser } from "../restore/installed-restore";
import { BrokerConnection } from "./broker-connection";
import { findTarget } from "./find-target";

jest.mock("@quorate/member", () => ({
  ...jest.requireActual<typeof Member>("@quorate/member"),
  becomeUser: jest.fn(),
}));
jest.mock("../../connection/installation", () => ({
  ...jest.requireActual<typeof Installation>("../../connection/installation"),
  readableMember: jest.fn(),
}));
// The member's user may use none of the files.
jest.mock("node:fs", () => ({
  ...jest.requireActual<typeof Fs>("node:fs"),
  fchownSync: jest.fn(),
  accessSync: () => {
    throw new Error("EACCES");
  },
}));

const directory = mkdtempSync(join(tmpdir(), "quorate-root-"));
const member = {
  cluster: "c",
  dataDir: "/var/lib/quorate",
  owner: { uid: 7, gid: 7 },
} as Installation.InstalledMember;

beforeEach(() => {
  jest.spyOn(process as { getuid(): number }, "getuid").mockReturnValue(0);
  jest.spyOn(process.stderr, "write").mockReturnValue(true);
  jest.mocked(readableMember).mockReturnValue(member);
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => rmSync(directory, { recursive: true }));

describe("root on a member's machine", () => {
  it("is refused a restore into a directory that the member's user can't write", async () => {
    const flags = { dataDir: join(directory, "old"), from: "/backups" };
    await expect(becomeInstalledUser(member, flags as never)).rejects.toThrow("--from /backups");
  });

  it("becomes the member's user also with admin/env.sh, whose secrets stay usable", async () => {
    const files = new AdminFiles(directory);
    const members = [{ name: "m1", hosts: ["127.0.0.1"], isInitial: true }];
    writeFileSync(join(directory, PLAN_FILE), JSON.stringify({ cluster: "c", members }));
    mkdirSync(dirname(files.natsSecret), { recursive: true });
    for (const path of [files.natsSecret, files.backupKey]) writeFileSync(path, "secret");
    jest.replaceProperty(process, "env", { QUORATE_ADMIN_DIR: directory });
    jest.spyOn(BrokerConnection, "open").mockRejectedValue(new CommandError("no broker"));
    jest.mocked(becomeUser).mockClear();

    const { encryptionKeyFile } = await findTarget({});

    expect(becomeUser).toHaveBeenCalledWith(member.owner);
    for (const path of [encryptionKeyFile, adminDirectory(process.env)!.login.brokerCredentials]) {
      expect(path).toMatch(/^\/dev\/fd\//);
      expect(readFileSync(path!, "utf8")).toBe("secret");
    }
  });
});
