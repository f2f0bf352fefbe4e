/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { awaitVerdict, findLeader, type PeerAccess } from "../../healing/ask-leader";
import type { HealRequest } from "../../healing/heal-messages";
import { anchorOf } from "../../log/log-end";
import { shownPeerUrls, type NodeOptions } from "../../options";
import { connectToBroker } from "../connect-to-broker";
import { hasBegun, isNewMember } from "../data-directory";
import { awaitFounding } from "../founding/await-founding";
import { Founders } from "../founding/founders";
import {
  prepareFounding,
  readFoundingRecord,
  writeFoundingRecord,
  type Agreement,
} from "../founding/founding-record";
import { ADMISSION_FILE, readAdmission, type AdmissionRecord } from "./admission-file";
import { applicantOf, drawId, OwnHealing } from "./own-healing";

export interface HealAtStartDependencies {
  readonly logger: Logger;
  readonly denied: (error: BrokerDeniedError) => void;
}

/**
 * Heals the directory of a raft-node that runs by itself. `quorate member` has done that before, because it needs the id earlier.
 *
 * @returns The options with the id under which the directory was admitted, if it was.
 * @throws As `OwnHealing` does.
 */
export async function healAtStart(
  options: NodeOptions,
  dependencies: HealAtStartDependencies,
): Promise<NodeOptions> {
  if (options.isInMember !== true && !options.forceNewCluster) {
    const connect = (as: MemberId): Promise<PeerAccess> => connectAs(as, options, dependencies);
    const healing = new OwnHealing(
      { ...options, peerUrls: shownPeerUrls(options) },
      { ...dependencies, connect },
    );
    await healing.setDamageAside();
    if (healing.mustApply || (options.autoHeal && (await hasLostData(options, dependencies))))
      await healing.apply();
  }
  const admission = readAdmission(options.dataDir) ?? admissionInAnchor(options);
  if (admission?.isGranted !== true) return options;
  const memberId = options.isInMember === true ? options.memberId : admission.memberId;
  return { ...options, memberId, initialCluster: [], initialClusterState: "join" };
}

/** The file may be damaged. The anchor has the id, too. */
function admissionInAnchor({ dataDir, autoHeal }: NodeOptions): AdmissionRecord | undefined {
  const stored = autoHeal && existsSync(join(dataDir, ADMISSION_FILE)) ? anchorOf(dataDir) : undefined;
  return stored && { memberId: stored.memberId, isGranted: true };
}

/** Returns the request whether this process would be admitted with an empty directory. */
export function trialOf(options: NodeOptions, formerId?: MemberId): HealRequest {
  const applicant = applicantOf({ ...options, peerUrls: shownPeerUrls(options) }, { id: drawId(), formerId });
  return { kind: "admit", applicant, isTrial: true };
}

/** Tells a lost directory from a first start. */
async function hasLostData(options: NodeOptions, dependencies: HealAtStartDependencies): Promise<boolean> {
  const { dataDir, memberId, initialClusterState } = options;
  if (hasBegun(dataDir) || readFoundingRecord(dataDir)?.agreement !== undefined) return false;
  isNewMember({ ...options, initialClusterState: "new" }); // throws if the directory holds something else
  if (initialClusterState === "existing") return true;
  const access = { ...(await connectAs(memberId, options, dependencies)), logger: dependencies.logger };
  await using _connection = access.transport;
  // A member that a person has added has no name until it has run.
  if (initialClusterState === "join")
    return (await awaitVerdict(trialOf(options), access)).kind === "granted";
  return !(await found(options, access));
}

/** Takes part in the founding. @returns False if the cluster serves already. */
async function found(
  options: NodeOptions,
  access: PeerAccess & { readonly logger: Logger },
): Promise<boolean> {
  const { dataDir, memberId: self, clusterId, initialCluster } = options;
  const { directoryId } = prepareFounding(dataDir);
  const others = initialCluster.filter(({ id }) => id !== self);
  using founders = new Founders(
    { self, others: () => others, answer: () => ({ kind: "empty", directoryId, without: [] }) },
    access,
  );
  const outcome = await awaitFounding<Agreement | "serves">(
    {
      situation: { self, directoryId, without: [], clusterIdOf: () => clusterId },
      settle: async (decision) => {
        if (decision.kind === "begin") return decision.agreement;
        // Founders that were healed have other ids, and don't answer as founders.
        if (
          decision.kind === "wait" &&
          (decision.missing.length === 0 || (await founders.findMember()) === undefined)
        )
          return undefined;
        return (await findLeader(access)) === undefined ? undefined : "serves";
      },
      remedyFor: (missing) => `Start ${missing.join(", ")}`,
    },
    { ...access, founders },
  );
  if (outcome !== "serves")
    writeFoundingRecord(dataDir, { directoryId, agreement: outcome, hasBegun: false });
  return outcome !== "serves";
}

async function connectAs(
  memberId: MemberId,
  options: NodeOptions,
  dependencies: HealAtStartDependencies,
): Promise<PeerAccess> {
  const waiting = { ...dependencies, waitMs: options.brokerWaitMs, purpose: "healing" };
  const transport = await connectToBroker({ ...options, memberId }, waiting);
  return { transport, subjects: new Subjects(options.cluster), clock: systemClock };
}
