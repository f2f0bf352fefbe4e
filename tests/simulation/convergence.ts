import { bytesToHex } from "@quorate/base";
import {
  RetainedHistoryFilter,
  retainedLatestVersion,
  type Revision,
  type StoredVersion,
  UnreadValue,
  retainedLargeValue,
  VersionRows,
} from "@quorate/mvcc";
import { STATE_COLUMNS } from "@quorate/state-machine";
import type { NodeStatus } from "@quorate/wire";
import type { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import { HistoryViolation } from "../consistency/checkers/violation";
import { expectExactQuotaUsage } from "./quota-setter";
import type { SimulatedMember } from "./simulated-member";

/**
 * True if all members in the leader's configuration have applied as much as the leader, with the newest
 * cluster version.
 */
export function haveConverged(all: readonly SimulatedMember[]): boolean {
  const status = findLeader(all)?.node?.status();
  const members = currentMembers(all);
  const isCaughtUp = ({ appliedIndex, clusterVersion }: NodeStatus): boolean =>
    appliedIndex === status?.appliedIndex && clusterVersion === members[0]!.finalVersion;
  return members.length > 0 && members.every(({ node }) => node !== undefined && isCaughtUp(node.status()));
}

/**
 * Checks convergence: all members have the same applied index and effect hash, and equal data at these
 * revisions. Removed members don't count.
 *
 * @throws {HistoryViolation}
 */
export function expectAgreement(all: readonly SimulatedMember[], revisions: readonly Revision[]): void {
  const members = currentMembers(all);
  if (members.length === 0) throw new HistoryViolation("there is no leader in the end");
  const statuses = members.map((member) => member.node!.status());
  const [first] = statuses;
  for (const status of statuses) {
    if (status.clusterVersion !== members[0]!.finalVersion)
      throw new HistoryViolation(`the cluster version is ${status.clusterVersion} in the end`);
    if (status.appliedIndex !== first!.appliedIndex || status.effectHash !== first!.effectHash) {
      const positions = statuses.map((s) => `${s.appliedIndex}:${s.effectHash}`).join(" ");
      throw new HistoryViolation(`members differ in the end: ${positions}`);
    }
  }
  for (const revision of revisions) {
    const hashes = members.map(({ name, state }) => hashKv(name, state!, revision));
    if (new Set(hashes).size > 1)
      throw new HistoryViolation(`members differ at revision ${revision}: ${hashes.join(" ")}`);
  }
  for (const member of members) expectSettled(member);
  for (const member of members) expectExactQuotaUsage(member);
}

/** Checks that no unneeded rows are left, and that the reported size is correct. */
function expectSettled({ name, node, state }: SimulatedMember): void {
  const { storedBytes, alarms } = node!.status();
  const counted = countedBytes(state!);
  const superseded = supersededRows(state!);
  if (superseded > 0) throw new HistoryViolation(`${name} keeps ${superseded} compacted versions`);
  const values = unneededValues(state!);
  if (values > 0) throw new HistoryViolation(`${name} keeps ${values} large values without a version`);
  if (storedBytes !== counted)
    throw new HistoryViolation(`${name} stores ${counted} bytes, but reports ${storedBytes}`);
  if (alarms.length > 0) throw new HistoryViolation(`${name} has an alarm that is never cleared`);
  const leases = state!.stateMachine.leases().length;
  if (leases > 0) throw new HistoryViolation(`${name} keeps ${leases} leases that never end`);
}

function findLeader(members: readonly SimulatedMember[]): SimulatedMember | undefined {
  return members.find((member) => member.node?.status().leader === member.id);
}

/** The members, as the leader knows them. */
function currentMembers(members: readonly SimulatedMember[]): SimulatedMember[] {
  const ids = findLeader(members)
    ?.node?.status()
    .members.map(({ id }) => id);
  return members.filter(({ id }) => ids?.includes(id) === true);
}

/** Returns the hash of the key-values up to `revision`. */
function hashKv(name: string, { stateMachine }: AppliedState, revision: Revision): number {
  const begun = stateMachine.hashKv(revision);
  if (!begun.ok) throw new Error(`${name} has no hash of ${revision}: ${begun.error.code}`);
  using run = begun.run;
  return run.step(Number.MAX_SAFE_INTEGER)!;
}

/** The total size of its data rows, counted one by one. */
function countedBytes({ store }: AppliedState): number {
  let bytes = 0;
  for (const column of STATE_COLUMNS) {
    if (column === "meta") continue;
    using rows = store.scan(column, new Uint8Array(0), undefined);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      bytes += row.key.length + row.value.length;
  }
  return bytes;
}

/** Counts versions that compaction should have deleted. */
function supersededRows({ store, stateMachine }: AppliedState): number {
  const { compactRevision } = stateMachine.position;
  let count = 0;
  using rows = new VersionRows(store, new Uint8Array(0), undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next())
    if (row.superseding <= compactRevision) count += 1;
  return count;
}

/** Counts large values in event rows before the compact revision that belong to no version. */
function unneededValues({ store, stateMachine }: AppliedState): number {
  const { compactRevision } = stateMachine.position;
  const needed = new Set<string>();
  const retained = new RetainedHistoryFilter();
  const need = (versions: readonly StoredVersion[]): void => {
    for (const { value } of versions)
      if (value instanceof UnreadValue && value.column === "event") needed.add(bytesToHex(value.rowKey));
  };
  using latest = store.scan("latest", new Uint8Array(0), undefined);
  for (let row = latest.next(); row !== undefined; row = latest.next()) {
    const version = retainedLatestVersion(row.key, row.value, compactRevision);
    if (version !== undefined) need([version]);
  }
  using history = store.scan("history", new Uint8Array(0), undefined);
  for (let row = history.next(); row !== undefined; row = history.next())
    need(retained.add(row.key, row.value, compactRevision));
  let count = 0;
  using events = store.scan("event", new Uint8Array(0), undefined);
  for (let row = events.next(); row !== undefined; row = events.next())
    if (
      retainedLargeValue(row.key, row.value, compactRevision) !== undefined &&
      !needed.has(bytesToHex(row.key))
    )
      count += 1;
  return count;
}
