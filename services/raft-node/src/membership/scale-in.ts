import { messageOf, pause, type Clock } from "@quorate/base";
import type { AdmissionVerdict } from "@quorate/lifecycle";
import type { Logger } from "@quorate/telemetry";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import { parsePodName } from "./stateful-set";

type Member = Pick<NodeMember, "id" | "name">;

export interface ScaleInDependencies {
  readonly status: () => Pick<NodeStatus, "memberId" | "leader"> & { readonly members: readonly Member[] };
  /**
   * Returns the file names in the directory of `--member-files`, which has one file for each pod that should
   * be a member.
   */
  readonly files: () => Promise<readonly string[]>;
  /**
   * Asks Kubernetes for the StatefulSet's desired replica count. `undefined` if the member has no Kubernetes
   * service account.
   */
  readonly replicas: (() => Promise<number>) | undefined;
  /**
   * Asks the leader once to remove a member. With `ifSilent`, the leader removes the member only if it is
   * unresponsive. The leader never removes a voter that the majority needs.
   */
  readonly requestRemoval: (request: {
    readonly id: Member["id"];
    readonly ifSilent: boolean;
  }) => Promise<AdmissionVerdict>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_INTERVAL_MS = 1000;
/** How often the leader asks Kubernetes for the replica count. */
const REPLICAS_POLL_MS = 10_000;
/**
 * How long a stopping member waits for its removal. The termination grace period in the Helm chart is a
 * little longer.
 */
const LEAVE_TIMEOUT_MS = 100_000;

/**
 * Removes the members of pods that a StatefulSet no longer runs.
 *
 * A stopping member asks Kubernetes whether its pod will come back. If not, the member keeps voting until it
 * is removed, so the majority is never at risk. The leader removes the members that exited without leaving.
 * If Kubernetes doesn't answer, the leader uses the files in `--member-files` instead. A new pod may run
 * before the leader knows of it, so the leader removes only unresponsive members.
 */
export class ScaleIn implements AsyncDisposable {
  #isDisposed = false;
  /** The last replica count that Kubernetes has reported. */
  #replicaCount = 0;
  #lastReplicasQuery = { at: -Infinity, hasFailed: false };

  /** @param name This member's name: the StatefulSet's name, followed by an ordinal. */
  constructor(
    private readonly name: string,
    private readonly dependencies: ScaleInDependencies,
  ) {
    void this.#run();
  }

  /**
   * Leaves the cluster if a scale-down is removing this pod. Call this while the raft-node is still running.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    const { status, requestRemoval, clock, logger } = this.dependencies;
    const { memberId: id } = status();
    const deadline = clock.now() + LEAVE_TIMEOUT_MS;
    // The member list also shows whether the removal has succeeded. The leader's response may be lost,
    // because the other members disconnect from a member that they have removed.
    const isMember = (): boolean => status().members.some((member) => member.id === id);
    // Fetch the replica count anew before each attempt. The count from before the stop may be out of date,
    // and the operator may scale up again while this member waits.
    this.#replicaCount = 0;
    while (isMember()) {
      await this.#refreshReplicas();
      if (!isBeyondReplicaCount(this.name, this.#replicaCount)) return;
      const verdict = await requestRemoval({ id, ifSilent: false });
      if (verdict.kind === "granted") return;
      if (verdict.kind !== "wait" || clock.now() >= deadline)
        return logger.warn(`this pod ends for good, but its member could not leave: ${verdict.why}`);
      await pause(CHECK_INTERVAL_MS, clock);
    }
  }

  async #run(): Promise<void> {
    const { requestRemoval, clock, logger } = this.dependencies;
    for (let hasWarned = false; !this.#isDisposed; await pause(CHECK_INTERVAL_MS, clock)) {
      try {
        await Promise.all(
          (await this.#findMembersWithoutPod()).map(({ id }) => requestRemoval({ id, ifSilent: true })),
        );
        hasWarned = false;
      } catch (error) {
        if (!hasWarned) logger.warn("cannot compare the members with --member-files", { error });
        hasWarned = true;
      }
    }
  }

  async #findMembersWithoutPod(): Promise<readonly Member[]> {
    const { memberId, leader, members } = this.dependencies.status();
    if (leader !== memberId) return [];
    // Consider only the members that are named like the StatefulSet's pods. Other members were added by hand,
    // and must stay.
    const podMembers = members.filter(
      ({ name }) => parsePodName(name).set === parsePodName(this.name).set && parsePodName(name).ordinal >= 0,
    );
    if (this.dependencies.clock.now() - this.#lastReplicasQuery.at >= REPLICAS_POLL_MS)
      await this.#refreshReplicas();
    if (!this.#lastReplicasQuery.hasFailed)
      return podMembers.filter(({ name }) => isBeyondReplicaCount(name, this.#replicaCount));
    const files = await this.dependencies.files();
    const hasFile = (name: string): boolean => files.includes(`${name}.yaml`);
    // If even this member's own file is missing, the directory may be wrong or not mounted.
    if (!hasFile(this.name)) return [];
    // Pods that `kubectl scale` has added have no member files, so keep the pods below the last known replica
    // count.
    return podMembers.filter(
      ({ name }) => !hasFile(name) && parsePodName(name).ordinal >= this.#replicaCount,
    );
  }

  async #refreshReplicas(): Promise<void> {
    const { clock, logger } = this.dependencies;
    const replicaCount = await this.dependencies.replicas?.().catch((error: unknown) => {
      if (!this.#lastReplicasQuery.hasFailed)
        logger.warn(
          "cannot read the scale of the StatefulSet, so members don't leave before their pods end",
          {
            reason: messageOf(error),
          },
        );
      return undefined;
    });
    this.#replicaCount = replicaCount ?? this.#replicaCount;
    this.#lastReplicasQuery = { at: clock.now(), hasFailed: replicaCount === undefined };
  }
}

/**
 * Whether a pod's ordinal is beyond the replica count. A StatefulSet that is scaled to 0 only pauses, and
 * keeps all its members.
 */
function isBeyondReplicaCount(podName: string, replicaCount: number): boolean {
  return replicaCount > 0 && parsePodName(podName).ordinal >= replicaCount;
}
