import { access } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "@quorate/base";
import type { KeptWrites } from "@quorate/lifecycle";
import { readRecord, RECORD_FILE } from "@quorate/member-folder";

const LOOK_MS = 2000;

/** The data that a member has quarantined with writes that its cluster lacks. They are reported until an operator removes them. */
export class KeptDirectories {
  #kept: readonly KeptWrites[];
  #lookAt = -Infinity;

  /** @param directories Of raft-nodes. The record in each says what it holds. */
  constructor(
    directories: readonly string[],
    private readonly clock: Pick<Clock, "now">,
  ) {
    this.#kept = directories.flatMap((path) => {
      const kept = keptIn(path);
      return kept === undefined ? [] : [{ ...kept, path }];
    });
  }

  /** A removal shows at a later call, because a hanging disk must not block the thread. */
  get writes(): readonly KeptWrites[] {
    if (this.clock.now() < this.#lookAt) return this.#kept;
    this.#lookAt = this.clock.now() + LOOK_MS;
    for (const kept of this.#kept)
      access(join(kept.path, RECORD_FILE)).catch(
        () => (this.#kept = this.#kept.filter((other) => other !== kept)),
      );
    return this.#kept;
  }
}

/** Old data that can't be read must not keep a member from starting. */
function keptIn(path: string): Omit<KeptWrites, "path"> | undefined {
  try {
    const { retirement } = readRecord(path);
    if (retirement.state === "none" || retirement.extraWrites === undefined) return undefined;
    return { ...retirement.extraWrites, ...(retirement.state !== "replaced" && { isUnconfirmed: true }) };
  } catch {
    return undefined;
  }
}
