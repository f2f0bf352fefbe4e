import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  writeRecord,
  ensureDirectoryId,
  readMemberIdentity,
  writeMemberIdentity,
  memberDirectory,
} from "@quorate/member-directory";
import { continueCluster } from "@quorate/raft-node";
import { ACTIVE_RECORD } from "@quorate/lifecycle";
import { FRESH_ACCEPTOR, type Acceptor } from "./ballot";
import { readEtcdDirectory } from "./left-by-etcd";
import { markRestore } from "./restore-marker";
import { settleDirectory } from "./settle-directory";
import { listTakeoverMarkers, markTakeover, removeTakeoverMarkers } from "./takeover-marker";
import { writeTakeover } from "./takeover-record";

/**
 * `restored` is the `member` that etcd 3.5 has restored from a snapshot. `ran` is the same after etcd has run
 * on it. Both lack the zeros at the end of the log, and the file `*.snap`, which Jest would take for one of
 * its own.
 */
type OfEtcd = "restored" | "ran";

const IDENTITY = {
  name: "m1",
  clusterId: 5n,
  cluster: "c",
  origin: "joined",
  hasRun: true,
  peers: [],
} as const;
const CHOSEN: Acceptor = { ...FRESH_ACCEPTOR, chosen: { source: 1n, directories: new Map() } };
const HOUR_S = 3600;

describe("a data directory at the start of a member", () => {
  let root: string;
  let directory: string;
  let warnings: string[];
  const at = (...names: readonly string[]): string => join(directory, ...names);

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "quorate-folder-"));
    directory = join(root, "data");
    mkdirSync(directory);
    warnings = [];
  });
  afterEach(() => rmSync(root, { recursive: true }));

  /** @returns The label of the data that the member goes on with, or what it begins from. */
  async function start(initialClusterState = "new"): Promise<string> {
    const warn = (text: string, facts?: object): void => void warnings.push(text + JSON.stringify(facts));
    await settleDirectory({ directory, initialClusterState, forceNewCluster: false }, { logger: { warn } });
    const dataDir = memberDirectory({ name: "m1", dataDir: directory });
    if (readMemberIdentity(dataDir) !== undefined) return labelIn(dataDir);
    return dataDir === directory ? "no data" : "takeover";
  }

  const labelIn = (dataDir: string): string => readFileSync(join(dataDir, "member", "raft", "label"), "utf8");
  const remove = (name: string): void => rmSync(at(name), { recursive: true, force: true });
  const copyIn = (data: OfEtcd): void =>
    cpSync(join(__dirname, "testdata", data), at("member"), { recursive: true });

  function replace(data: OfEtcd = "restored"): void {
    remove("member");
    copyIn(data);
  }

  async function writeData(dataDir: string, label: string, memberId = 1n): Promise<void> {
    mkdirSync(join(dataDir, "member", "raft"), { recursive: true });
    writeFileSync(join(dataDir, "member", "raft", "label"), label);
    await writeMemberIdentity(dataDir, { ...IDENTITY, memberId });
  }

  function beginTakeover(acceptor: Acceptor): void {
    markTakeover(directory, at("quorate"));
    writeTakeover(at("quorate"), { etcd: readEtcdDirectory({ directory }).last, acceptor });
    ensureDirectoryId(at("quorate", "member"));
  }

  async function takeOver(label: string): Promise<void> {
    beginTakeover(CHOSEN);
    writeRecord(at("quorate", "member"), { ...ACTIVE_RECORD, directoryId: label });
    await writeData(at("quorate"), label, readEtcdDirectory({ directory }).memberId);
  }

  /** The takeover was three hours ago, and the member was stopped `stopped` hours ago. */
  function age(stopped = 1): void {
    const setAge = (hours: number, ...names: readonly string[]): void =>
      utimesSync(at(...names), Date.now() / 1000 - hours * HOUR_S, Date.now() / 1000 - hours * HOUR_S);
    writeFileSync(at("quorate", "member", "anchor"), "");
    setAge(4, "member", "snap", "db");
    setAge(3, "quorate", "takeover.json");
    setAge(stopped, "quorate", "member", "anchor");
    setAge(stopped, "quorate", "member", "raft", "label");
  }

  function copyDirectory(): void {
    cpSync(directory, join(root, "copy"), { recursive: true });
    directory = join(root, "copy");
  }

  /** Puts there what `quorate restore` makes as `member`. */
  async function replaceByQuorate(): Promise<void> {
    remove("member");
    mkdirSync(at("member"));
    await continueCluster(at("member"), {
      ...{ cluster: "other", clusterId: 8n, memberId: 9n, memberName: "m1", directoryId: "d", seed: 1 },
      directories: new Map(),
      configuration: { incoming: [9n], outgoing: [], learners: [] } as never,
      at: { term: 1, index: 1 },
    });
    writeFileSync(at("member", "raft", "label"), "restored by Quorate");
  }

  describe.each([
    ["was taken over", (): Promise<void> => (replace(), takeOver("first"))],
    ["Quorate began", (): Promise<void> => writeData(directory, "first")],
  ])("that %s", (_kind, prepare) => {
    beforeEach(prepare);

    it("goes on in silence, also as a copy with new times", async () => {
      expect(await start()).toBe("first");
      copyDirectory();
      expect(await start()).toBe("first");
      expect(warnings).toEqual([]);
    });

    it("serves each restore of the same snapshot, and keeps what was there", async () => {
      for (const label of ["second", "third", "fourth"]) {
        replace();
        expect(await start()).toBe("takeover");
        await takeOver(label);
        expect(await start()).toBe(label);
      }
      expect([labelIn(at("former-2")), labelIn(at("former-3"))]).toEqual(["second", "third"]);
      expect(warnings).toEqual([1, 2, 3].map((n) => expect.stringContaining(at(`former-${n}`)) as string));
    });

    it("serves a member/ of `quorate restore` under its own ids", async () => {
      await replaceByQuorate();
      expect(await start()).toBe("restored by Quorate");
      expect(readMemberIdentity(directory)).toMatchObject({
        cluster: "other",
        clusterId: 8n,
        memberId: 9n,
        hasRun: true,
      });
      expect(readMemberIdentity(at("former-1"))?.cluster).toBe("c");
    });

    it.each(["removed", "emptied"])("has no data when member/ was %s", async (how) => {
      remove("member");
      if (how === "emptied") mkdirSync(at("member"));
      expect(await start()).toBe("no data");
      expect(readMemberIdentity(at("former-1"))?.cluster).toBe("c");
    });

    it("stays as it is if the new member/ is not whole", async () => {
      replace();
      remove("member/wal");
      await expect(start()).rejects.toThrow(/no log in it. Nothing was changed/);
      writeFileSync(at("member", "restoring"), "");
      await expect(start()).rejects.toThrow(/holds only half of a backup/);
      expect(existsSync(at("former-1"))).toBe(false);
    });
  });

  describe("that was taken over", () => {
    beforeEach(async () => {
      replace();
      await takeOver("first");
    });

    it("has all its writes again when the former member/ is put back", async () => {
      renameSync(at("member"), at("member.old"));
      replace();
      await start();
      await takeOver("second");
      remove("member");
      renameSync(at("member.old"), at("member"));
      expect(await start()).toBe("first");
      expect(labelIn(at("former-2"))).toBe("second");
    });

    it("needs etcd's files no more", async () => {
      for (const name of ["member/snap", "member/wal"]) remove(name);
      expect(await start()).toBe("first");
    });

    it("goes on if a backup of member/ is put back, and refuses a new restore, whatever their times", async () => {
      age();
      cpSync(at("member"), join(root, "before"), { recursive: true, preserveTimestamps: true });
      markRestore(directory, undefined);
      cpSync(at("member"), join(root, "after"), { recursive: true });
      for (const backup of ["before", "after"]) {
        remove("member");
        cpSync(join(root, backup), at("member"), {
          recursive: true,
          preserveTimestamps: backup === "before",
        });
        expect(await start()).toBe("first");
      }
      copyIn("restored");
      utimesSync(at("member", "snap", "db"), HOUR_S, HOUR_S);
      await expect(start()).rejects.toThrow(/Files were written into/);
    });

    it("refuses a restore that was copied over etcd's files without a mark", async () => {
      age();
      expect(await start()).toBe("first");
      utimesSync(at("member", "snap", "db"), new Date(), new Date());
      await expect(start()).rejects.toThrow(/Files were written into/);
    });

    it.each<[string, () => void, string]>([
      ["quorate/", () => remove("quorate"), "takeover"],
      ["etcd's files", () => ["member/snap", "member/wal"].forEach(remove), "first"],
      ["member/", () => remove("member"), "first"],
    ])(
      "lets the operator choose after etcd has run again, by removing %s",
      async (_what, choose, expected) => {
        copyIn("ran");
        for (const _try of [1, 2]) await expect(start()).rejects.toThrow(/etcd has run again/);
        choose();
        expect(await start()).toBe(expected);
      },
    );
  });

  describe("that was taken over without a mark", () => {
    async function takeOverUnmarked(data: OfEtcd, stopped?: number): Promise<void> {
      replace(data);
      await takeOver("first");
      for (const name of ["member", "quorate"]) removeTakeoverMarkers(at(name));
      age(stopped);
    }

    it.each<[string, () => void]>([
      ["as it is", () => undefined],
      ["as a copy with new times", copyDirectory],
      ["without member/, which its manual let operators delete", () => remove("member")],
      ["after a kill between the two marks", () => mkdirSync(at("member", "taken-over-first"))],
    ])("goes on %s, and follows member/ from then on", async (_how, change) => {
      await takeOverUnmarked("restored");
      change();
      expect(await start()).toBe("first");
      expect(listTakeoverMarkers(at("member"))).toHaveLength(1);
      remove("member");
      expect(await start()).toBe("no data");
    });

    it.each<OfEtcd>(["restored", "ran"])(
      "serves a restore that has replaced a member/ that etcd %s",
      async (data) => {
        await takeOverUnmarked(data);
        replace();
        expect(await start()).toBe("takeover");
      },
    );

    it("keeps the writes since a restore that the member has passed over", async () => {
      await takeOverUnmarked("ran", -1);
      replace();
      expect(await start()).toBe("first");
      expect(await start()).toBe("first");
      expect(readdirSync(at("former-1")).sort()).toEqual(["snap", "wal"]);
    });
  });

  describe("in which a takeover did not finish", () => {
    beforeEach(() => replace());

    it("begins again after etcd has run, unless other members rely on a promise", async () => {
      beginTakeover(CHOSEN);
      copyIn("ran");
      expect(await start()).toBe("takeover");
      expect(existsSync(at("quorate"))).toBe(false);

      replace();
      beginTakeover({ ...CHOSEN, promised: { round: 1, proposer: 1n } });
      copyIn("ran");
      await expect(start()).rejects.toThrow(/did not finish(?!.*those of Quorate)/);
    });

    it("founds no cluster without etcd's data, but may join one", async () => {
      beginTakeover(CHOSEN);
      remove("member");
      await expect(start()).rejects.toThrow(/did not finish, and the data of etcd are gone/);
      expect(await start("existing")).toBe("no data");
    });
  });
});
