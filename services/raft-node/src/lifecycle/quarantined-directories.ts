import { access } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "@quorate/base";
import type { KeptWrites } from "@quorate/lifecycle";
import { readRecord, RECORD_FILE } from "@quorate/member-directory";

const CHECK_EVERY_MS = 2000;

/**
 * The quarantined data directories of a member that contain writes which its cluster lacks. Each directory is
 * reported until an operator removes it.
 */
export class QuarantinedDirectories {
  #quarantinedWrites: readonly KeptWrites[];
  #nextCheckAt = -Infinity;

  /**
   * @param directories Quarantined raft-node directories. The file `lifecycle.json` in each directory
   *   describes the writes that it holds.
   */
  constructor(
    directories: readonly string[],
    private readonly clock: Pick<Clock, "now">,
  ) {
    this.#quarantinedWrites = directories.flatMap((path) => {
      const writes = readExtraWrites(path);
      return writes === undefined ? [] : [{ ...writes, path }];
    });
  }

  /**
   * The writes that exist only in the quarantined directories. If a directory was removed, its writes are
   * left out only from a later call on. That is because the directories are checked asynchronously, so that a
   * hanging disk doesn't block the thread.
   */
  get writes(): readonly KeptWrites[] {
    if (this.clock.now() < this.#nextCheckAt) return this.#quarantinedWrites;
    this.#nextCheckAt = this.clock.now() + CHECK_EVERY_MS;
    for (const quarantined of this.#quarantinedWrites)
      access(join(quarantined.path, RECORD_FILE)).catch(
        () => (this.#quarantinedWrites = this.#quarantinedWrites.filter((other) => other !== quarantined)),
      );
    return this.#quarantinedWrites;
  }
}

/**
 * Returns the writes in a quarantined directory that the cluster lacks. Errors are ignored: old data that
 * can't be read must not keep a member from starting.
 */
function readExtraWrites(path: string): Omit<KeptWrites, "path"> | undefined {
  try {
    const { retirement } = readRecord(path);
    if (retirement.state === "none" || retirement.extraWrites === undefined) return undefined;
    return { ...retirement.extraWrites, ...(retirement.state !== "replaced" && { isUnconfirmed: true }) };
  } catch {
    return undefined;
  }
}
