import type { RefusalReason, Unfitness } from "../advice";
import { connectAs } from "../brokers";
import type { Facts } from "../facts";
import { askLeader } from "../join";
import { retirementIn, type Identity, type Retired } from "../record";
import { ask, refuse, write, type Step } from "../step";
import { extraWritesIn } from "./extra-writes";

const ROOM_RETRY_MS = 2000;

/**
 * Decides for data that are corrupt or retired, or whose log is gone. With `--auto-heal` they are quarantined, and otherwise the start is
 * refused.
 *
 * @returns `undefined` if the data are fit to vote.
 */
export function healUnfitData(facts: Facts, identity: Identity): Step | undefined {
  const { flags, folder, heard } = facts;
  const { corruption } = folder;
  const retirement = retirementIn(folder.record, identity.clusterId);
  const unfitness = unfitnessOf(facts, retirement);
  if (unfitness === undefined) return undefined;
  const noting = retirement && noteDivergedWrites(facts, retirement);
  if (noting !== undefined) return noting;
  if (!flags.autoHeal || corruption?.isOnlyCopy === true)
    return refuse(refusalOf(facts, identity, retirement));

  const isLogUsable =
    corruption?.part === "state" && folder.contents !== "log-lost" && retirement === undefined;
  if (heard.room === undefined) return ask({ about: "room", part: isLogUsable ? "state" : "log" });
  const { hindrance } = heard.room;
  if (hindrance !== undefined)
    return { kind: "wait", reason: { kind: "no-room", hindrance }, ms: ROOM_RETRY_MS };
  // The log has the member's votes, so it keeps its id and needs no leader's consent. It fetches the state again once it runs.
  if (isLogUsable)
    return { kind: "quarantine", part: "state", note: { kind: "state-quarantined", unfitness } };
  return connectAs(facts, identity) ?? quarantineLog(facts, identity, unfitness);
}

/** A log stays in place until the leader would admit its member under a new id. A cluster without a majority may still need it. */
function quarantineLog(facts: Facts, identity: Identity, unfitness: Unfitness): Step {
  const { flags, folder, heard, drawn, network } = facts;
  const { corruption, record } = folder;
  const retiredId = unfitness.kind === "retired" ? identity.memberId : undefined;
  const request = {
    id: drawn.memberId,
    requestedRole: flags.requestedRole,
    formerId: corruption === undefined ? retiredId : corruption.memberId,
    clusterId: identity.clusterId,
    committed: heard.ownData === "unreadable" ? undefined : heard.ownData?.committed,
  };
  const outcome = askLeader(facts, "dryRun", request, unfitness);
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused")
    return refuse({ kind: "healing-refused", verdict: outcome.verdict, unfitness });
  // The identity outlasts the quarantine, and `hasRun` tells later starts that the empty directory means lost data. The vacated addresses
  // don't outlast it, so the peers that they have ruled out must go now.
  const peers = identity.peers.filter((url) => network?.avoided?.includes(url) !== true);
  if (flags.givenIds === undefined && (!identity.hasRun || peers.length < identity.peers.length))
    return write({ ...record, identity: { ...identity, hasRun: true, peers } });
  return { kind: "quarantine", part: "data", note: { kind: "data-quarantined", unfitness } };
}

/** Measures retired data, and notes it if they have committed writes that the leader lacks. */
function noteDivergedWrites({ folder: { record }, heard }: Facts, retirement: Retired): Step | undefined {
  const { ownData, dryRun } = heard;
  const isDiverged = retirement.state === "diverged";
  if (ownData === undefined)
    return ask({ about: "ownData", fromIndex: isDiverged ? retirement.fromIndex : undefined });
  const hasExtraWrites = isDiverged || (dryRun?.kind === "granted" && dryRun.lacksEntry === true);
  if (!hasExtraWrites || retirement.extraWrites !== undefined) return undefined;
  const extraWrites = extraWritesIn(ownData, ownData === "unreadable" ? undefined : ownData.fromRevision);
  return write({ ...record, retirement: { ...retirement, extraWrites } });
}

function unfitnessOf({ folder }: Facts, retirement: Retired | undefined): Unfitness | undefined {
  if (retirement !== undefined) return { kind: "retired", retirement };
  if (folder.corruption !== undefined) return { kind: "corrupt", why: folder.corruption.why };
  return folder.contents === "log-lost" ? { kind: "log-lost" } : undefined;
}

function refusalOf(
  { folder }: Facts,
  { memberId }: Identity,
  retirement: Retired | undefined,
): RefusalReason {
  if (folder.corruption !== undefined) return { kind: "corrupt", explanation: folder.corruption.explanation };
  return retirement === undefined
    ? { kind: "log-lost", memberId }
    : { kind: "retired", retirement, memberId };
}
