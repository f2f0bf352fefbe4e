import { toSafeCounter, decodeMessage, quorate, unsignedId, wireId } from "@quorate/protocol";
import type { ApplyReport } from "@quorate/state-machine";

/**
 * A hash of the applied state. If two members have different hashes at the same index, their data have
 * diverged.
 */
export interface EffectDigest {
  readonly index: number;
  readonly hash: number;
}

export interface Corruption {
  /**
   * The incarnation (start count) of the member in which the corruption was found. A later incarnation may be
   * intact.
   */
  readonly incarnation: number;
  /** A human-readable description of the corruption. */
  readonly why: string;
}

/**
 * Messages between members about corrupt data. They travel together with Raft messages, but the Raft core
 * doesn't see them.
 */
export interface IntegrityMessage {
  /** The hash of the sender's applied state, with the log index at which it was taken. */
  readonly effects?: EffectDigest;
  /** Asks the receiver for the hash of its applied state at this log index. */
  readonly effectsWanted?: number;
  /** The leader has found corruption in the receiver's data. The receiver must stop serving requests. */
  readonly receiverCorrupt?: Corruption;
  /** The sender has found corruption in its own data and is about to stop. */
  readonly senderCorrupt?: Corruption;
  /** The sender can't apply an entry. The leader writes this report into the log. */
  readonly applyReport?: ApplyReport;
}

type WireIntegrityFields = Pick<
  quorate.raft.v1.PeerEnvelope.$Properties,
  "effects" | "effectsWanted" | "receiverDamaged" | "senderDamaged" | "applyReport"
>;

export function encodeIntegrityMessage(message: IntegrityMessage): WireIntegrityFields {
  const { effects, effectsWanted, receiverCorrupt, senderCorrupt, applyReport } = message;
  return {
    effects: effects ?? null,
    effectsWanted: effectsWanted ?? 0,
    receiverDamaged: receiverCorrupt ?? null,
    senderDamaged: senderCorrupt ?? null,
    applyReport: applyReport === undefined ? null : applyReportToWire(applyReport),
  };
}

/**
 * Reads the integrity message from the envelope in which Raft messages travel. Returns `undefined` if the
 * envelope contains no such message.
 */
export function decodeIntegrityMessage(wire: WireIntegrityFields): IntegrityMessage | undefined {
  const { effects, receiverDamaged: receiverCorrupt, senderDamaged: senderCorrupt, applyReport } = wire;
  const effectsWanted = toSafeCounter(wire.effectsWanted, "index");
  if (!effects && effectsWanted === 0 && !receiverCorrupt && !senderCorrupt && !applyReport) return undefined;
  return {
    ...(effects
      ? { effects: { index: toSafeCounter(effects.index, "index"), hash: effects.hash ?? 0 } }
      : {}),
    ...(effectsWanted > 0 ? { effectsWanted } : {}),
    ...(receiverCorrupt ? { receiverCorrupt: corruptionFromWire(receiverCorrupt) } : {}),
    ...(senderCorrupt ? { senderCorrupt: corruptionFromWire(senderCorrupt) } : {}),
    ...(applyReport ? { applyReport: applyReportFromWire(applyReport) } : {}),
  };
}

function corruptionFromWire({ incarnation, why }: quorate.raft.v1.Damage.$Properties): Corruption {
  return { incarnation: incarnation ?? 0, why: why ?? "" };
}

type WireReport = quorate.raft.v1.ApplyReport.$Properties;

export function encodeApplyReport(report: ApplyReport): Uint8Array {
  return quorate.raft.v1.ApplyReport.encode(applyReportToWire(report)).finish();
}

/** @throws {DecodeError} */
export function decodeApplyReport(bytes: Uint8Array): ApplyReport {
  return applyReportFromWire(decodeMessage("ApplyReport", quorate.raft.v1.ApplyReport, bytes));
}

function applyReportToWire({ memberId, failing, ...otherFields }: ApplyReport): WireReport {
  return { ...otherFields, memberId: wireId(memberId), failing: [...failing] };
}

function applyReportFromWire(report: WireReport): ApplyReport {
  return {
    index: toSafeCounter(report.index, "index"),
    memberId: unsignedId(report.memberId ?? 0),
    attempt: report.attempt ?? 0,
    failing: report.failing ?? [],
    mayHaveApplied: report.mayHaveApplied ?? false,
  };
}
