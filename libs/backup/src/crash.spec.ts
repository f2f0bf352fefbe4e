import { mkdtempSync, readdirSync, rmSync, statSync, utimesSync } from "node:fs";
import type * as Files from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DirectoryBlobStore } from "./blobs/directory-blob-store";
import { BackupRepository } from "./backup-repository";
import { requireChain } from "./chain";
import type { Manifest } from "./manifest";
import { sampleEnd, sampleHead, NOON } from "../testing/sample-backups";

/**
 * Simulates a process that dies after some file system calls. Later calls don't happen, including those that
 * clean up.
 */
const life = { steps: Infinity };

jest.mock("node:fs/promises", () => {
  const real = jest.requireActual<typeof Files>("node:fs/promises");
  const mortal = <F extends (...args: never[]) => unknown>(work: F) =>
    (async (...args: Parameters<F>) => {
      if ((life.steps -= 1) < 0) throw new Error("dead");
      return await work(...args);
    }) as unknown as F;
  const open = async (...args: Parameters<typeof real.open>): ReturnType<typeof real.open> => {
    const file = await mortal(real.open)(...args);
    return new Proxy(file, {
      get: (_, name: keyof typeof file) => {
        const value = file[name];
        if (typeof value !== "function") return value;
        const bound = value.bind(file) as (...args: never[]) => unknown;
        // The system closes the files of a dead process.
        return name === "close" || name === Symbol.asyncDispose ? bound : mortal(bound);
      },
    });
  };
  const { link, unlink, mkdir, rm, rmdir } = real;
  return {
    ...{ ...real, open },
    ...{
      link: mortal(link),
      unlink: mortal(unlink),
      mkdir: mortal(mkdir),
      rm: mortal(rm),
      rmdir: mortal(rmdir),
    },
  };
});

const root = mkdtempSync(join(tmpdir(), "quorate-crash-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const rows = async function* (): AsyncGenerator<Uint8Array> {
  yield Buffer.from("rows");
};

function write(repository: BackupRepository, random: string, on?: Manifest): Promise<Manifest> {
  const revision = (on?.revision ?? 0) + 10;
  const kind = on === undefined ? "full" : "incremental";
  const parent = on && { id: on.id, sha256: on.data.sha256 };
  const head = sampleHead({ kind, parent, sinceRevision: on?.revision ?? 0, revision, random });
  return repository.write(head, rows(), () => sampleEnd({ revision }));
}

function everyPath(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => join(directory, name));
}

interface Scene {
  readonly repository: BackupRepository;
  readonly full: Manifest;
  readonly next: Manifest;
}

describe.each<[string, (scene: Scene) => Promise<unknown>]>([
  ["writes a backup", ({ repository, next }) => write(repository, "00000003", next)],
  ["removes a backup", ({ repository, next }) => repository.remove(next)],
])("a process that dies while it %s", (what, work) => {
  it("leaves only complete backups, and the next process removes the rest", async () => {
    let [deaths, isDone] = [0, false];
    while (!isDone) {
      const place = join(root, `${what}-${deaths}`);
      const repository = new BackupRepository(
        { cluster: "north", key: undefined },
        { store: await DirectoryBlobStore.open(place) },
      );
      const full = await write(repository, "00000001");
      const next = await write(repository, "00000002", full);
      life.steps = deaths;
      isDone = await work({ repository, full, next }).then(
        () => life.steps >= 0,
        () => false,
      );
      life.steps = Infinity;

      const { manifests, problems } = await repository.list();
      expect(problems).toEqual([]);
      expect(manifests.map(({ id }) => id)).toContain(full.id);
      for (const manifest of manifests) {
        await repository.verify(manifest);
        requireChain(manifests, manifest.id);
      }

      for (const path of everyPath(place)) utimesSync(path, NOON / 1000, NOON / 1000);
      const last = await write(repository, "00000004");
      await repository.sweep(Date.now());
      const whole = [...manifests, last].flatMap(({ id }) => [`${id}/data`, `${id}/manifest`]);
      const files = everyPath(place).filter((path) => statSync(path).isFile());
      expect(files.toSorted()).toEqual(whole.map((name) => join(place, "north", name)).toSorted());
      expect(readdirSync(join(place, "north"))).toHaveLength(manifests.length + 1);
      deaths += 1;
    }
    expect(deaths).toBeGreaterThan(3);
  }, 60_000);
});
