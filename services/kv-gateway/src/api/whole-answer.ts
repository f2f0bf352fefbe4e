import type { AnswerParts } from "../call/answer-parts";
import type { AnswerBudget } from "./answer-budget";
import type { Reply } from "../call/api-method";

/**
 * Joins the parts of a large response for a caller that doesn't take parts. It waits for memory as long as needed: the response
 * may belong to a write that has taken effect.
 *
 * @param header The beginning of the response. Borrowed.
 */
export function joinParts(header: Uint8Array, parts: AnswerParts, answers: AnswerBudget, reply: Reply): void {
  const claim = answers.open();
  let whole: Uint8Array = new Uint8Array(header);
  let length = whole.length;
  let hasRoom = false;
  const next = (): void =>
    parts.next((part) => {
      if (part.kind === "lost") {
        claim.release();
        return reply({ kind: "failed", failure: part.failure });
      }
      const add = (): void => {
        whole.set(part.content, length);
        length += part.content.length;
        if (!part.isLast) return next();
        let kept = false;
        const release = (): void => claim.release();
        reply({ kind: "ok", bytes: whole, hold: { keep: () => void (kept = true), release } });
        if (!kept) release();
      };
      if (hasRoom) return add();
      const start = whole;
      claim.takeAll(start.length + part.totalBytes, () => {
        hasRoom = true;
        whole = new Uint8Array(start.length + part.totalBytes);
        whole.set(start);
        add();
      });
    });
  next();
}
