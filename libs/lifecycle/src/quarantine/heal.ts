import type { RefusalReason, UnusableDataReason } from "../advice";
import { connectAsMember } from "../brokers";
import type { StartInput } from "../inputs";
import { requestAdmission } from "../join";
import { retirementIn, type Identity, type Retired } from "../record";
import { ask, refuse, write, type Step } from "../step";
import { describeExtraWrites } from "./extra-writes";

const DISK_SPACE_RETRY_MS = 2000;

/**
 * Returns the next step of a member whose data are corrupt, are retired (intact, but barred from voting), or
 * have lost their Raft log. With `--auto-heal`, the member moves the data aside (quarantine) and fetches them
 * again. Otherwise the start is refused.
 *
 * @returns `undefined` if the data are safe to vote with.
 */
export function healUnusableData(startInput: StartInput, identity: Identity): Step | undefined {
  const { flags, directory, responses } = startInput;
  const { corruption } = directory;
  const retirement = retirementIn(directory.record, identity.clusterId);
  const dataProblem = findDataProblem(startInput, retirement);
  if (dataProblem === undefined) return undefined;
  const recordStep = retirement && recordDivergedWrites(startInput, retirement);
  if (recordStep !== undefined) return recordStep;
  if (!flags.autoHeal || corruption?.isOnlyCopy === true)
    return refuse(chooseRefusal(startInput, identity, retirement));

  const isLogUsable =
    corruption?.part === "state" && directory.contents !== "log-lost" && retirement === undefined;
  if (responses.diskSpace === undefined)
    return ask({ about: "diskSpace", part: isLogUsable ? "state" : "log" });
  const { problem } = responses.diskSpace;
  if (problem !== undefined)
    return { kind: "wait", reason: { kind: "no-room", problem }, ms: DISK_SPACE_RETRY_MS };
  // Only the applied state is corrupt. The Raft log still has the member's votes, so the member keeps its id
  // and needs no consent from the leader. It fetches the state again once it runs.
  if (isLogUsable)
    return { kind: "quarantine", part: "state", warning: { kind: "state-quarantined", dataProblem } };
  return connectAsMember(startInput, identity) ?? quarantineLog(startInput, identity, dataProblem);
}

/**
 * Moves the member's Raft log aside (quarantine), but only once the leader confirms that it would add the
 * member again under a new id. Until then the log stays in place, because a cluster without a majority may
 * still need it for a recovery.
 */
function quarantineLog(startInput: StartInput, identity: Identity, dataProblem: UnusableDataReason): Step {
  const { flags, directory, responses, randomIds, network } = startInput;
  const { corruption, record } = directory;
  const retiredId = dataProblem.kind === "retired" ? identity.memberId : undefined;
  const admissionRequest = {
    id: randomIds.memberId,
    requestedRole: flags.requestedRole,
    formerId: corruption === undefined ? retiredId : corruption.memberId,
    clusterId: identity.clusterId,
    committed: responses.ownData === "unreadable" ? undefined : responses.ownData?.committed,
  };
  const outcome = requestAdmission(startInput, "dryRun", admissionRequest, dataProblem);
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused")
    return refuse({ kind: "healing-refused", verdict: outcome.verdict, dataProblem });
  // The stored identity survives the quarantine, so it is updated first, in two ways. `hasRun` is set, which
  // tells later starts that the empty directory means lost data. Peers that must not be dialed are removed,
  // because the list that blocks them now is moved away with the data.
  const peers = identity.peers.filter((url) => network?.blockedUrls?.includes(url) !== true);
  if (flags.explicitIds === undefined && (!identity.hasRun || peers.length < identity.peers.length))
    return write({ ...record, identity: { ...identity, hasRun: true, peers } });
  return { kind: "quarantine", part: "data", warning: { kind: "data-quarantined", dataProblem } };
}

/**
 * Reads the member's retired data (intact, but barred from voting). If they have committed writes that the
 * leader lacks, returns the step that records the range of those revisions.
 */
function recordDivergedWrites(
  { directory: { record }, responses }: StartInput,
  retirement: Retired,
): Step | undefined {
  const { ownData, dryRun } = responses;
  const isDiverged = retirement.state === "diverged";
  if (ownData === undefined)
    return ask({ about: "ownData", fromIndex: isDiverged ? retirement.fromIndex : undefined });
  const hasExtraWrites = isDiverged || (dryRun?.kind === "granted" && dryRun.lacksEntry === true);
  if (!hasExtraWrites || retirement.extraWrites !== undefined) return undefined;
  const extraWrites = describeExtraWrites(
    ownData,
    ownData === "unreadable" ? undefined : ownData.fromRevision,
  );
  return write({ ...record, retirement: { ...retirement, extraWrites } });
}

function findDataProblem(
  { directory }: StartInput,
  retirement: Retired | undefined,
): UnusableDataReason | undefined {
  if (retirement !== undefined) return { kind: "retired", retirement };
  if (directory.corruption !== undefined) return { kind: "corrupt", why: directory.corruption.why };
  return directory.contents === "log-lost" ? { kind: "log-lost" } : undefined;
}

function chooseRefusal(
  { directory }: StartInput,
  { memberId }: Identity,
  retirement: Retired | undefined,
): RefusalReason {
  if (directory.corruption !== undefined)
    return { kind: "corrupt", explanation: directory.corruption.explanation };
  return retirement === undefined
    ? { kind: "log-lost", memberId }
    : { kind: "retired", retirement, memberId };
}
