import { EMPTY_BYTES, textOf, utf8, type Clock } from "@quorate/base";
import type { LinkMessage, LinkReceiver } from "../broker-link";
import type { Headers } from "../transport";
import { BrokerProbes } from "./broker-probes";
import type { PeerChannel } from "./peer-channels";

export interface DirectSessionOptions {
  /** The inbox of this side. */
  readonly inbox: string;
  /** The inbox of the other side. */
  readonly peer: string;
}

export interface DirectSessionDependencies {
  readonly channel: PeerChannel;
  readonly clock: Clock;
  /** Receives the messages to this side's inbox. */
  readonly receivePrivate: LinkReceiver;
  /** The other side asks for permission to send to the subject of the offer `id`. */
  readonly takes: (id: string, proof: string) => void;
  /** The other side has accepted `takes`. */
  readonly taken: (id: string, proof: string) => void;
  /** The other side has sent back a secret that it got through the broker. */
  readonly shown: (secret: string) => void;
  /** Called once, unless this side has ended the session. */
  readonly ended: () => void;
}

/** After this long without a message from the other side, the next one asks for a sign of life. Heartbeats come sooner. */
const QUIET_MS = 140;
/** Without that sign for this long, messages take the way through the broker. */
const SLOW_MS = 300;
/** After this long without a message, the connection may have died unnoticed. It is used again after a sign of life. */
const STALE_MS = 2000;
/** After this long the connection counts as broken. */
const DEAD_MS = 5000;

/** Subjects of the broker have no `!` at their start. */
const PING = "!ping";
const PONG = "!pong";
const TAKE = "!take";
const TAKEN = "!taken";
const OWNER = "!owner";

/**
 * The messages between two clients of the broker that have a direct connection. Each side accepts only what the broker
 * would let the other one publish.
 */
export class DirectSession {
  readonly peer: string;
  /** The subjects on which the other side has proved to receive. */
  readonly subjects = new Set<string>();
  /** True if the other side has proved that `peer` is its inbox. */
  ownsInbox = false;
  /** Goes to that inbox through the broker. The other side sends it back here, to prove that it receives there. */
  ownerSecret: string | undefined;
  readonly brokerProbes: BrokerProbes;
  /** By the subjects on which the other side may publish. */
  readonly #granted = new Map<string, LinkReceiver>();
  readonly #answers: string;
  readonly #parts: string;
  readonly #inboxes: string;
  #heardAt: number;
  #askedAt: number | undefined;
  #isOver = false;

  constructor(
    { inbox, peer }: DirectSessionOptions,
    private readonly dependencies: DirectSessionDependencies,
  ) {
    this.peer = peer;
    this.#heardAt = dependencies.clock.now();
    this.brokerProbes = new BrokerProbes(this.#heardAt);
    this.#answers = `${inbox}.r.`;
    this.#parts = `${inbox}.s.`;
    this.#inboxes = `${inbox}.i.`;
    dependencies.channel.attach(this.#receive, () => {
      if (this.#isOver) return;
      this.#isOver = true;
      dependencies.ended();
    });
  }

  /** Lets the other side publish on `subject`. */
  grant(subject: string, receive: LinkReceiver): void {
    this.#granted.set(subject, receive);
  }

  /** The other side may drop answers on a connection over which it sends no requests. */
  isHeardOn(privateSubject: string): boolean {
    return this.#granted.size > 0 || !privateSubject.startsWith(`${this.peer}.r.`);
  }

  /** True if the other side may publish to this receiver. */
  reaches(receive: LinkReceiver): boolean {
    return [...this.#granted.values()].includes(receive);
  }

  /** @returns False if the message has to take the way through the broker. */
  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (this.isSlow) return false;
    this.dependencies.channel.send(subject, payload, reply, headers);
    return true;
  }

  /** Asks for permission to publish on the subject of the offer `id`. */
  take(id: string, proof: string): void {
    this.#askIfQuiet(this.dependencies.clock.now());
    this.#control(TAKE, `${id} ${proof}`);
  }

  confirm(id: string, proof: string): void {
    this.#control(TAKEN, `${id} ${proof}`);
  }

  /** Proves that this side receives in its inbox, where it got `secret`. */
  showOwner(secret: string): void {
    this.#control(OWNER, secret);
  }

  /** Ends the session without a call of `ended`. */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.dependencies.channel.close();
  }

  /** True if the other side has given no sign of life for so long that the connection counts as broken. */
  get isDead(): boolean {
    return this.#askedAt !== undefined && this.dependencies.clock.now() - this.#askedAt > DEAD_MS;
  }

  /** True if the other side has sent nothing for long, although it was asked for a sign of life. */
  get isSilent(): boolean {
    return this.#askedAt !== undefined && this.dependencies.clock.now() - this.#heardAt > STALE_MS;
  }

  /**
   * True if messages have to take the way through the broker. Asks the other side for a sign of life if it has been quiet. This needs
   * no timer, because only a side that sends has to know whether the other one still receives.
   */
  get isSlow(): boolean {
    const { clock, channel } = this.dependencies;
    const now = clock.now();
    this.#askIfQuiet(now);
    return this.isSilent || now - (this.#askedAt ?? now) > SLOW_MS || channel.isFull;
  }

  #askIfQuiet(now: number): void {
    if (this.#askedAt !== undefined || now - this.#heardAt <= QUIET_MS) return;
    this.#askedAt = now;
    this.#control(PING, "");
  }

  #control(subject: string, text: string): void {
    this.dependencies.channel.send(subject, text === "" ? EMPTY_BYTES : utf8(text), undefined, undefined);
  }

  readonly #receive = (message: LinkMessage): void => {
    if (this.#isOver) return;
    const { subject } = message;
    // These three are no signs of life: the other side sends them even if nothing reaches it.
    if (subject === PING) return this.#control(PONG, "");
    if (subject !== TAKE && subject !== OWNER) {
      this.#heardAt = this.dependencies.clock.now();
      this.#askedAt = undefined;
      this.brokerProbes.peerRuns();
    }
    const granted = this.#granted.get(subject);
    if (granted !== undefined) return granted(message);
    // Only who answers a subject may send answers. The broker has the same rule for applications.
    const isOpen = subject.startsWith(this.#parts) || subject.startsWith(this.#inboxes);
    if (subject.startsWith(this.#answers) ? this.subjects.size > 0 : isOpen)
      return this.dependencies.receivePrivate(message);
    const [first = "", proof = ""] = textOf(message.payload).split(" ");
    if (subject === TAKE) this.dependencies.takes(first, proof);
    else if (subject === TAKEN) this.dependencies.taken(first, proof);
    else if (subject === OWNER) {
      this.ownsInbox ||= first === this.ownerSecret;
      this.dependencies.shown(first);
    }
  };
}
