import { pause, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/service";
import type { NodeMember, NodeStatus } from "@quorate/wire";

export interface ScaleInDependencies {
  readonly status: () => Pick<NodeStatus, "memberId" | "leader"> & {
    readonly members: readonly Pick<NodeMember, "id" | "name">[];
  };
  /** The names in the directory of `--member-files`. */
  readonly files: () => Promise<readonly string[]>;
  readonly removeIfSilent: (member: NodeMember["id"]) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_MS = 1000;

/**
 * Removes the members of pods that a StatefulSet no longer runs. A pod that ends doesn't know whether it will come back, so the leader
 * goes by the files: a pod that is restarted or waits for a node still has one. A new pod may run before the leader sees
 * its file, so only silent members go.
 */
export class ScaleIn implements Disposable {
  #isDisposed = false;

  /** @param name Of this member: that of the StatefulSet, and a number. */
  constructor(
    private readonly name: string,
    private readonly dependencies: ScaleInDependencies,
  ) {
    void this.#run();
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
  }

  async #run(): Promise<void> {
    const { removeIfSilent, clock, logger } = this.dependencies;
    for (let hasWarned = false; !this.#isDisposed; await pause(CHECK_MS, clock)) {
      try {
        await Promise.all((await this.#withoutFile()).map(({ id }) => removeIfSilent(id)));
        hasWarned = false;
      } catch (error) {
        if (!hasWarned) logger.warn("cannot compare the members with --member-files", { error });
        hasWarned = true;
      }
    }
  }

  /** Members with other names than the StatefulSet's pods were added by hand, and stay. */
  async #withoutFile(): Promise<readonly Pick<NodeMember, "id" | "name">[]> {
    const { memberId, leader, members } = this.dependencies.status();
    if (leader !== memberId) return [];
    const files = await this.dependencies.files();
    const hasFile = (name: string): boolean => files.includes(`${name}.yaml`);
    // The directory may be the wrong one, or not mounted.
    if (!hasFile(this.name)) return [];
    return members.filter(({ name }) => setOf(name) === setOf(this.name) && !hasFile(name));
  }
}

function setOf(pod: string): string {
  return pod.replace(/-\d+$/, "-");
}
