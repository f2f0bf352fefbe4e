import { Deque } from "../deque";
import { invariant } from "../invariant";
import type { Scheduler } from "../clock";
import type { Actor, ActorRef } from "./actor";

export interface MailboxOptions {
  /** The actor's name, for error messages. */
  readonly name: string;
  /**
   * The maximum number of waiting messages. One more is an invariant error, which ends the process, because
   * an open mailbox never drops messages. So code that accepts work from outside must refuse it before the
   * mailbox is full.
   */
  readonly capacity: number;
  /** How many messages the actor handles in one turn, before it yields to other tasks. */
  readonly turnMax: number;
}

/**
 * Queues messages for one actor, and delivers them in batches. Each batch, called a turn, is one task of the
 * scheduler.
 */
export class Mailbox<M> implements ActorRef<M> {
  readonly #queue = new Deque<M>();
  #scheduled = false;
  #closed = false;

  constructor(
    private readonly options: MailboxOptions,
    private readonly dependencies: { readonly actor: Actor<M>; readonly scheduler: Scheduler },
  ) {}

  get size(): number {
    return this.#queue.size;
  }

  tell(message: M): void {
    if (this.#closed) return;
    invariant(this.#queue.size < this.options.capacity, "a mailbox never outgrows its capacity", {
      actor: this.options.name,
      capacity: this.options.capacity,
    });
    this.#queue.push(message);
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.dependencies.scheduler.post(this.#run);
  }

  /** Drops all waiting and later messages. */
  close(): void {
    this.#closed = true;
    this.#queue.drain();
  }

  readonly #run = (): void => {
    const { actor, scheduler } = this.dependencies;
    for (let handled = 0; handled < this.options.turnMax && !this.#closed; handled += 1) {
      const message = this.#queue.shift();
      if (message === undefined) break;
      actor.receive(message);
    }
    if (this.#closed) return;
    actor.turnEnded?.();
    this.#scheduled = this.#queue.size > 0;
    if (this.#scheduled) scheduler.post(this.#run);
  };
}
