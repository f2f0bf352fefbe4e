import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

/** The commits of all releases. What they have stored must open in every later build. */
export const RELEASES = ["c5cd317", "4edbb2b", "10c51d1", "71829f2", "c79b34b", "909b567", "a6b1156"];

/** The directory with the archives of `make-data.ts`. */
export const packed = join(repositoryRoot, "tests/upgrades/data-and-members/data");

/**
 * Packs a directory without its owners and times.
 *
 * @returns The path of the archive.
 */
export async function pack(directory: string, name: string): Promise<string> {
  const target = join(packed, name);
  const neutral = ["--sort=name", "--owner=0", "--group=0", "--mtime=@0"];
  await succeed("tar", [...neutral, "-C", directory, "-czf", target, "."]);
  return target;
}

/** Unpacks an archive: the data directories of all members, and the expected responses. */
export async function unpacked(name: string): Promise<TemporaryDirectory> {
  const directory = await temporaryDirectory(`data-${name}`);
  await succeed("tar", ["-xzf", join(packed, name), "-C", directory.path]);
  return directory;
}
