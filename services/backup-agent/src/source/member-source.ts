import { maxOf } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { NoSourceError, TwoClustersError, type StateSource as MemberStates } from "@quorate/state-source";
import { MemberReading } from "./member-reading";
import {
  SourceError,
  type ClusterView,
  type MemberHash,
  type StateReading,
  type BackupSource,
} from "./backup-source";

/** Time after which a member may stop computing a hash, in milliseconds. The backup has stopped waiting long before. */
const HASH_MS = 6 * 60 * 60 * 1000;

/** Reads backups from the members of a running cluster. */
export class MemberSource implements BackupSource {
  constructor(private readonly dependencies: { readonly states: MemberStates }) {}

  async survey(): Promise<ClusterView> {
    const statuses = await translated(() => this.dependencies.states.survey());
    const newest = statuses.reduce((one, other) => (one.appliedIndex >= other.appliedIndex ? one : other));
    const { clusterId, members, appliedIndex } = newest;
    return { clusterId, members, appliedIndex, revision: maxOf(statuses.map(({ revision }) => revision)) };
  }

  async open(since: number, appliedIndex: number): Promise<StateReading> {
    const { member, chunks } = await translated(() => this.dependencies.states.open(since, appliedIndex));
    return await MemberReading.begin(chunks, member.memberId, since);
  }

  hashKv(member: MemberId, revision: number): Promise<MemberHash | undefined> {
    return this.dependencies.states.hashKv(member, revision, HASH_MS);
  }
}

async function translated<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof NoSourceError || error instanceof TwoClustersError)
      throw new SourceError("none", error.message, error);
    throw error;
  }
}
