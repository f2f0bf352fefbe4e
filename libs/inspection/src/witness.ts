import type { Problem } from "./advice";
import type { MemberOverview, WitnessFacts } from "./overview";
import { isShownAsVoter } from "./shown-role";

/**
 * The state of the witness (the external tie-breaker for an even number of voters), combined from the reports
 * of all responding voters.
 */
export interface WitnessOverview extends Pick<WitnessFacts, "address" | "state" | "half"> {
  /** One text for each voter that can't use the witness, with the reason. */
  readonly faults: readonly string[];
}

/** The fields of a member that carry its report about the witness. */
export interface WitnessReporter extends Pick<MemberOverview, "role"> {
  readonly name?: string;
  readonly state?:
    { readonly machine?: { readonly witness?: WitnessFacts | undefined } | undefined } | undefined;
}

/**
 * Combines the voters' reports about the witness (the external tie-breaker). The combined state is "open"
 * (unclaimed) only if every responding voter reports the same witness object as open. Returns `undefined` if
 * the cluster has no witness.
 */
export function summarizeWitness(members: readonly WitnessReporter[]): WitnessOverview | undefined {
  const reports = members
    .filter(isShownAsVoter)
    .flatMap(({ name, role, state }) =>
      state?.machine?.witness ? { name, role, ...state.machine.witness } : [],
    );
  const leaderOrFirstReport = reports.find(({ role }) => role === "leader") ?? reports[0];
  if (leaderOrFirstReport === undefined) return undefined;
  const reportsOfSameObject = reports.filter(({ object }) => object === leaderOrFirstReport.object);
  const faults = reportsOfSameObject.flatMap(({ name, state, failure }) => {
    const reason = failure ?? (state === "missing" ? "its object is missing" : undefined);
    return reason === undefined ? [] : `${name}: ${reason}`;
  });
  const { state, half: claimantIds } =
    reportsOfSameObject.find((report) => report.state === "claimed") ??
    reportsOfSameObject.find((report) => report.state !== "open") ??
    leaderOrFirstReport;
  return {
    address: leaderOrFirstReport.address,
    state: state === "open" && reportsOfSameObject.length < reports.length ? "changing" : state,
    half: claimantIds,
    faults,
  };
}

/** Describes in one line what protection the witness gives now. */
export function witnessText(
  { state, half: claimantIds = [], faults }: WitnessOverview,
  members: readonly MemberOverview[],
): string {
  const claimantNames = members
    .flatMap(({ id, name }) => (claimantIds.includes(id) ? name : []))
    .join(" and ");
  const serveVerb = claimantIds.length === 1 ? "serves" : "serve";
  const disksText = claimantIds.length === 1 ? "one disk" : "their disks only";
  if (state === "claimed")
    return `degraded mode: ${claimantNames} ${serveVerb} alone, so new writes may be on ${disksText}`;
  if (state === "idle") return "it is idle, because the number of voters is odd";
  if (state === "open") return "either half of the voters may be lost";
  if (faults.length === 0)
    return "not all voters have the witness's new object yet, and until then losing half of the voters loses quorum";
  return `the witness can't be used, so losing half of the voters loses quorum (${faults.join("; ")})`;
}

export function witnessProblem(members: readonly MemberOverview[]): Problem | undefined {
  const witness = summarizeWitness(members);
  const laggingVoterNames = members.flatMap(({ name, state }) =>
    state?.machine?.witness?.isBehind === true ? name : [],
  );
  if (laggingVoterNames.length > 0 && !members.some(({ role }) => role === "leader"))
    return {
      subject: "witness",
      state: "error",
      text: `the cluster has committed writes that ${laggingVoterNames.join(" and ")} ${laggingVoterNames.length === 1 ? "lacks" : "lack"}, so the witness allows no failover`,
      remedy:
        "A disk may have been restored from an older image. Start the other voters. If their data are lost, `quorate recover` says what a recovery costs.",
    };
  if (witness === undefined || witness.state === "open" || witness.state === "idle") return undefined;
  const { half: claimantIds, faults } = witness;
  const problem = { subject: "witness", state: "warning", text: witnessText(witness, members) } as const;
  const unresponsiveVoters = members.filter((member) => isShownAsVoter(member) && member.state === undefined);
  const hasLeader = members.some(({ role }) => role === "leader");
  const remedy = witnessRemedy(witness, { hasLeader, hasUnresponsiveVoter: unresponsiveVoters.length > 0 });
  if (claimantIds === undefined) return { ...problem, remedy };
  const unresponsiveClaimantNames = unresponsiveVoters
    .filter(({ id }) => claimantIds.includes(id))
    .map(({ name }) => name);
  // Voters that have claimed the witness and don't respond block the cluster, but only if there is no leader.
  // If there is a leader, the remaining voters are a majority and don't need the witness.
  if (unresponsiveClaimantNames.length > 0 && !hasLeader)
    return {
      subject: "witness",
      state: "error",
      text: `${unresponsiveClaimantNames.join(" and ")} ${unresponsiveClaimantNames.length === 1 ? "has" : "have"} claimed it, and may have writes that no running member has, so the others don't take over`,
      remedy:
        `Start ${unresponsiveClaimantNames.join(" and ")}, or repair the network. A member with corrupt data runs but doesn't answer, and its log says so. ` +
        "If the data are lost or corrupt, stop that half, and `quorate recover` says what a recovery costs.",
    };
  const text = [problem.text, ...faults].join("; ");
  return { ...problem, text, remedy: `If this half fails too, the other one does not take over. ${remedy}` };
}

function witnessRemedy(
  { address, half: claimantIds, faults }: WitnessOverview,
  { hasLeader, hasUnresponsiveVoter }: Record<"hasLeader" | "hasUnresponsiveVoter", boolean>,
): string {
  const accessCheckAdvice = `Check that each voter can read and write at ${address}`;
  // Only a leader can move the witness to another address. So without a leader, the advice doesn't suggest
  // that.
  if (faults.length > 0 && !hasLeader)
    return `${accessCheckAdvice}, or start the other voters. If they and the object are lost, run \`quorate recover\`, but only once: a recovery deletes the object.`;
  const splitBrainHint =
    claimantIds === undefined
      ? ""
      : " If `quorate recover` has deleted the object, both halves serve: stop one of them.";
  if (faults.length > 0)
    return `${accessCheckAdvice}, or move the witness with \`quorate witness set\`.${splitBrainHint}`;
  if (hasUnresponsiveVoter) return "Bring the other voters back, or replace them.";
  return claimantIds === undefined
    ? "Wait a few seconds."
    : "Degraded mode ends within a minute, once the others have caught up.";
}
