import type { Persistence } from "./persistence";
import type { Envelope, Message } from "./message";
import type { LogIndex, MemberId, Term } from "./types";

interface QueuedMessage {
  readonly envelope: Envelope;
  /** The member's term when the message was created. Once the term has changed, the message is dropped. */
  readonly term: Term;
  /** The id of the disk write that must be durable before the message is sent. */
  readonly afterWriteId: number;
}

/**
 * Outgoing messages, held back until everything that they reveal is durable (thesis §3.8).
 *
 * Every message reveals the sender's term, and some reveal its vote. Vote *requests* must wait too. If a
 * crash lost the term, the member could campaign again in the same term with a shorter log. Late votes for
 * the longer log would then elect it.
 *
 * A message that acknowledges entries stays true while it waits, unless the term changes. Within a term, a
 * follower acknowledges only entries that match the leader's log. That log never shrinks, and a follower
 * truncates or restarts its own log only where the two do not match. So entries that a truncation removes
 * were acknowledged in an earlier term, and those messages are dropped because of their term.
 */
export class Outbox {
  readonly #persistence: Persistence;
  #awaitingSync: QueuedMessage[] = [];
  /** The messages of this turn that need not wait for any write. */
  #readyToSend: QueuedMessage[] = [];

  constructor(dependencies: { readonly persistence: Persistence }) {
    this.#persistence = dependencies.persistence;
  }

  /**
   * Queues a message until the current term and vote are durable. There is no wait unless they have just
   * changed.
   */
  send(to: MemberId, term: Term, message: Message): void {
    this.#enqueue({ envelope: { to, message }, term, afterWriteId: this.#persistence.hardStateId });
  }

  /**
   * Sends a message that acknowledges the log up to `ackedIndex`, once that part of the log is durable too.
   */
  sendWhenDurable(to: MemberId, term: Term, message: Message, ackedIndex: LogIndex): void {
    const afterWriteId =
      ackedIndex > this.#persistence.durable ? this.#persistence.latestId : this.#persistence.hardStateId;
    this.#enqueue({ envelope: { to, message }, term, afterWriteId });
  }

  /** Returns the messages that may leave now, in the order in which they were created. */
  take(term: Term): Envelope[] {
    const envelopes: Envelope[] = [];
    if (this.#awaitingSync.length > 0) {
      const stillWaiting: QueuedMessage[] = [];
      for (const queuedMessage of this.#awaitingSync) {
        if (queuedMessage.term !== term) continue;
        if (queuedMessage.afterWriteId <= this.#persistence.persistedId)
          envelopes.push(queuedMessage.envelope);
        else stillWaiting.push(queuedMessage);
      }
      this.#awaitingSync = stillWaiting;
    }
    for (const queuedMessage of this.#readyToSend)
      if (queuedMessage.term === term) envelopes.push(queuedMessage.envelope);
    this.#readyToSend = [];
    return envelopes;
  }

  #enqueue(queued: QueuedMessage): void {
    if (queued.afterWriteId <= this.#persistence.persistedId) this.#readyToSend.push(queued);
    else this.#awaitingSync.push(queued);
  }
}
