import { access } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "@quorate/base";
import type { KeptWrites } from "@quorate/lifecycle";
import { readRecord, RECORD_FILE } from "@quorate/member-directory";

const CHECK_EVERY_MS = 2000;

/**
 * The directories that a member has quarantined with writes that its cluster lacks. They are reported until
 * an operator removes them.
 */
export class QuarantinedDirectories {
  #quarantined: readonly KeptWrites[];
  #nextCheckAt = -Infinity;

  /**
   * @param directories Quarantined raft-node directories. The lifecycle record in each says which writes it
   *   has.
   */
  constructor(
    directories: readonly string[],
    private readonly clock: Pick<Clock, "now">,
  ) {
    this.#quarantined = directories.flatMap((path) => {
      const writes = readExtraWrites(path);
      return writes === undefined ? [] : [{ ...writes, path }];
    });
  }

  /**
   * The quarantined writes. A removed directory disappears only at a later call: the check is asynchronous,
   * because a hanging disk must not block the thread.
   */
  get writes(): readonly KeptWrites[] {
    if (this.clock.now() < this.#nextCheckAt) return this.#quarantined;
    this.#nextCheckAt = this.clock.now() + CHECK_EVERY_MS;
    for (const entry of this.#quarantined)
      access(join(entry.path, RECORD_FILE)).catch(
        () => (this.#quarantined = this.#quarantined.filter((other) => other !== entry)),
      );
    return this.#quarantined;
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
