import {
  parseBackupMemoryQuery,
  appendStart,
  type KnownTarget,
  type LoggedStart,
  type MemberBackupMemory,
} from "@quorate/backup";
import { decodeNodeQuery, encodeNodeQueryResponse, type NodeStatus } from "@quorate/wire";

/** What a fake member remembers for backups. */
export class ScriptedMemory implements MemberBackupMemory {
  starts: readonly LoggedStart[] = [];
  targets: readonly KnownTarget[] = [];
  #nonce = 0;

  /**
   * Records a start of the member.
   *
   * @param index The end of the member's log.
   * @param before The earlier starts that its data know of.
   */
  start(index: number, before = this.starts): void {
    const incarnation = (before.at(-1)?.incarnation ?? 0) + 1;
    this.starts = appendStart(before, { incarnation, nonce: (this.#nonce += 1), index });
  }

  /** Answers a request on the subject `status`. */
  respond(payload: Uint8Array, status: NodeStatus): Uint8Array {
    const question = decodeNodeQuery(Uint8Array.from(payload));
    if (question.kind !== "backups") return encodeNodeQueryResponse(status, {});
    const { remember } = parseBackupMemoryQuery(question.query);
    if (remember !== undefined)
      this.targets = [remember, ...this.targets.filter(({ agent }) => agent !== remember.agent)];
    return encodeNodeQueryResponse(status, { backups: JSON.stringify(this) });
  }
}
