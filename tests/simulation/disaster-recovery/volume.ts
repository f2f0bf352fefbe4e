import { NO_RECORD, type MemberRecord, type RecoveryIntent } from "@quorate/lifecycle";
import type { LogEnd } from "@quorate/lineage";
import { AppliedState } from "../../../services/raft-node/src/disk/applied-state";
import type { LogTime } from "../../../services/raft-node/src/lifecycle/log-times";
import {
  readCopyContents,
  type CopyContents,
} from "../../../services/raft-node/src/startup/restore/member-copy";
import { spansUpTo } from "../../../services/raft-node/src/timeline/revision-spans";
import type { TimelineContents } from "../../../services/raft-node/src/timeline/timeline-store";
import type { SimulatedMember } from "../simulated-member";

/** The data directory of a raft-node. */
export class Volume {
  record: MemberRecord = NO_RECORD;
  /** The recovery intent that `quorate recover` has stored. */
  recoveryIntent: RecoveryIntent | undefined;
  /** The simulated member, which has the log, the state and the anchor. */
  member: SimulatedMember | undefined;
  timeline: TimelineContents & { readonly clusterId?: bigint } = {};
  logTimes: readonly LogTime[] = [];

  constructor(readonly hasQuarantined = false) {}

  get anchor(): { readonly clusterId: bigint; readonly memberId: bigint } | undefined {
    return this.member?.disks.openAnchor().recordAtOpen;
  }

  /** Returns the state as the next start finds it. */
  state(): AppliedState["stateMachine"] {
    return new AppliedState({ storage: this.member!.disks.openCopy().storage }).stateMachine;
  }

  copy(fork?: LogEnd): CopyContents {
    const { log, storage } = this.member!.disks.openCopy();
    return readCopyContents(log, new AppliedState({ storage }), { fork });
  }

  timelineFor(clusterId: bigint, revision: number): TimelineContents {
    const { events = [], spans = [], clusterId: savedIn } = this.timeline;
    return { events, spans: savedIn === clusterId ? spans : spansUpTo(spans, revision) };
  }
}
