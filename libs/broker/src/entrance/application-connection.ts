/**
 * Serves one NATS client at a member's entrance, the port that stands between applications and the broker.
 *
 * Through the broker, a request and its response would cross six sockets, often only to reach the gateway in this very process. A subject
 * that keeps calls at the client's own member would gain little, because they would still cross the broker. So this connection reads the
 * NATS protocol itself. If the gateway of this process takes a request, it gets it directly, and the connection writes the responses to the
 * client's socket as the broker would. That takes two sockets. All else is passed on to the broker.
 *
 * The client must not notice the short way, which takes care in three places:
 *
 * - Order. A request must not overtake what the client has sent through the broker before. For example, a client subscribes to the events
 *   of a key and then puts the key. The put waits until the broker has answered a ping that was sent behind the subscription.
 * - Answers. The short way is taken only if the reply subject matches one plain inbox subscription of this client. Copies for several
 *   subscriptions, and queue groups, are left to the broker.
 * - Liveness. The broker ends a connection from which it hears nothing, and it doesn't hear requests that take the short way. So this
 *   connection sends it a `PONG` from time to time. It also answers the broker's pings for a slow client: see `StandInPongs`.
 *
 * Only the broker checks a secret. It answers no ping before it has accepted the login, so the wait for the first pong also waits for that
 * check. The short way then allows only what the broker allows every application: the gateway's open subjects, and the user's own inboxes.
 * Other connections of that user may subscribe to these inboxes, also at other members. So its responses go through the broker.
 */
import type { Duplex } from "node:stream";
import { EMPTY_BYTES, utf8, type Clock, type Scheduler } from "@quorate/base";
import { NO_ROOM, serviceErrorHeaders, subjectMatches, type Headers } from "@quorate/transport";
import { readHeaderBlock, writeHeaderBlock } from "@quorate/transport-nats";
import type { AnswerWriter, GatewayLink } from "./gateway-link";
import { commandOf, guardedCommand, type Command, type InboxGuardOptions } from "./inbox-guard";
import { needsQuorum } from "./lame-duck";
import { LINE_END, NatsPipe } from "./nats-pipe";
import { StandInPongs } from "./stand-in-pongs";
import type { UnreadMessages } from "./unread-messages";
import { Upload, type UploadLimits } from "./upload";

export interface ApplicationConnectionOptions extends InboxGuardOptions {
  /** True if the client has given a login of its own, right or wrong. The broker then guards its inbox. */
  readonly hasSecret: boolean;
  /** Only requests for an inbox with this prefix take the short way. `undefined`: none does. */
  readonly inboxPrefix: string | undefined;
  /** The client's host and port. */
  readonly address: string;
  /** The broker's `max_payload`. */
  readonly payloadBytesMax: number;
}

export interface ApplicationConnectionDependencies extends UploadLimits {
  readonly client: Duplex;
  /** The client's own connection to the broker, on which its login was sent. */
  readonly broker: Duplex;
  /** The gateway of this process. `undefined`: the broker must get all requests. */
  readonly gateway: () => Pick<GatewayLink, "takes" | "call" | "flush"> | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly unread: UnreadMessages;
  /** Gets each further INFO line of the broker. */
  readonly informed?: (line: string) => void;
  /** Called at the broker's first pong, which shows that it has accepted the login. */
  readonly accepted?: () => void;
  /** Gets an exception that has ended the connection. */
  readonly metBug: (error: unknown) => void;
}

/** A message of the client whose payload is being read. */
interface Message {
  readonly command: Command;
  /** The id of the client's subscription for the response, if this is a request for the gateway. */
  readonly sid: string | undefined;
}

/** The broker's own limit for a line, `max_control_line`. */
const LINE_BYTES_MAX = 4096;
/** A client has one subscription for its responses, or a few. The broker delivers the responses to further ones. */
const INBOXES_MAX = 16;
/** Gateways take requests of this size by default, even if the broker takes less. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;
/** Lines are read as Latin-1 here, and as UTF-8 behind the broker. So only ASCII is the same on both ways. */
const USUAL_SUBJECT = /^[!-~]{1,256}$/;
/** After this many requests, Raft and other clients get a turn of the event loop. */
const TURN_REQUESTS = 256;
/** Further answers go through the broker, which checks their size. */
const UNSENT_BYTES_MAX = 256 * 1024;
/** Less than the broker's `ping_interval`. */
const SIGN_OF_LIFE_MS = 1000;
/** The client library gives a connection up after a second without a byte from it. */
const UPLOAD_SIGN_MS = 250;
/** How long a client may read what waits for it, after the broker has ended its connection. */
const LAST_MESSAGES_MS = 10_000;
/** NATS libraries have one subscription with a wildcard for all their responses. */
const INBOX = /inbox\..*\.[*>]$/i;
const BELOW_INBOX = /inbox\./i;
const MESSAGE_LINE = /^H?MSG .* (\d+)\r\n$/s;
const MESSAGE_END = utf8(LINE_END);
const PING = `PING${LINE_END}`;
const PONG = `PONG${LINE_END}`;
const TOO_LATE = "the rest of a message did not arrive in time";
const THROUGH_BROKER: AnswerWriter = () => false;

/** Connects one client to the broker and to the gateway of this process. */
export class ApplicationConnection {
  /** See `LameDuck`. */
  usesQuorum = false;
  readonly #toBroker: NatsPipe;
  readonly #toClient: NatsPipe;
  /** The subjects on which the client receives answers, by the ids of their subscriptions. */
  readonly #inboxes = new Map<string, string>();
  readonly #upload: Upload;
  readonly #pongs: StandInPongs;
  /** The client's other subscriptions below an inbox. Some may have ended. */
  readonly #otherInboxes = new Set<string>();
  #inboxPrefix: string | undefined;
  #message: Message | undefined;
  #requests = 0;
  #unansweredPings = 0;
  #isAccepted = false;
  /** True if the broker may not have passed on the login, or the last subscription or request that it got. */
  #isBrokerBehind = true;
  #signOfLifeAt: number;
  /** When the client has last got a sign that its message arrives. `undefined`: no message is arriving in pieces. */
  #uploadSignAt: number | undefined;

  constructor(
    private readonly options: ApplicationConnectionOptions,
    private readonly dependencies: ApplicationConnectionDependencies,
  ) {
    const { client, broker, clock, metBug, incomplete, turns, unread } = dependencies;
    this.#inboxPrefix = options.inboxPrefix;
    this.#signOfLifeAt = clock.now();
    this.#pongs = new StandInPongs(client, clock);
    this.#toBroker = new NatsPipe(client, broker, {
      // The broker doesn't count the verb, and tells the client why it refuses a line.
      lineBytesMax: options.hasSecret ? 2 * LINE_BYTES_MAX : LINE_BYTES_MAX,
      line: (text) => this.#clientLine(text),
      payload: (bytes, isLast) => this.#clientPayload(bytes, isLast),
      metBug,
    });
    this.#toClient = new NatsPipe(broker, client, {
      lineBytesMax: Infinity,
      line: (text) => this.#brokerLine(text),
      payload: (bytes) => this.#toClient.pass(bytes),
      metBug,
      wrote: () => unread.note(client),
    });
    const refused = (why: "too-late" | "too-many"): void => this.#refuse(why);
    this.#upload = new Upload(options.address, { incomplete, turns, pipe: this.#toBroker, refused });
    unread.register(client, (subject) => this.#sidOf(subject) !== undefined);
    client.on("drain", () => unread.forget(client));
    client.once("close", () => {
      this.#message = undefined;
      this.#upload.close();
      unread.forget(client);
    });
    broker.once("close", () => {
      this.#endShortWay();
      if (client.destroyed) return;
      const tooLong = clock.setTimer(LAST_MESSAGES_MS, () => client.destroy());
      client.once("close", () => tooLong.cancel());
    });
  }

  /** Sends the client a line of the protocol. Returns false if it is in the middle of a message, or doesn't read. */
  tell(line: string): boolean {
    return this.#toClient.insert([utf8(line)], UNSENT_BYTES_MAX);
  }

  #clientLine(text: string): number | undefined {
    const { hasSecret } = this.options;
    const command = hasSecret ? commandOf(text) : guardedCommand(text, this.options);
    if (command === undefined) {
      if (!hasSecret) return undefined;
      this.#endShortWay(); // the line may be a login as another user
      this.#toBroker.pass(text);
      return 0;
    }
    const { words, payloadBytes: bytes } = command;
    // The broker refuses a message that is too large as soon as it has read the line.
    if (bytes === undefined || bytes > Math.max(this.options.payloadBytesMax, REQUEST_BYTES_MAX))
      this.#passToBroker(command);
    else {
      const isForGateway = this.dependencies.gateway()?.takes(words[0]!) === true;
      const sid = isForGateway ? this.#sidForAnswer(command) : undefined;
      this.#message = { command, sid };
      if (sid !== undefined && this.#isBrokerBehind) this.#awaitBroker();
      this.#upload.begin(bytes);
    }
    return bytes === undefined ? 0 : bytes + LINE_END.length;
  }

  #endShortWay(): void {
    this.#inboxPrefix = undefined;
    this.#inboxes.clear();
  }

  /** Answers the current message as a gateway would. If that isn't possible, the client loses its connection. */
  #refuse(why: "too-late" | "too-many"): void {
    const { command } = this.#message!;
    const { client, gateway } = this.dependencies;
    const sid = why === "too-many" && gateway() !== undefined ? this.#sidForAnswer(command) : undefined;
    const headers = { ...serviceErrorHeaders(NO_ROOM), "Retry-After": "1" };
    if (sid !== undefined && this.#answer(command.reply!, sid, EMPTY_BYTES, undefined, headers)) return;
    const line = `-ERR '${why === "too-many" ? NO_ROOM.message : TOO_LATE}'${LINE_END}`;
    if (this.tell(line)) client.uncork();
    client.destroy();
  }

  #passToBroker({ verb, words, reply }: Command): void {
    // The line is written anew, so the broker can't read it differently.
    this.#toBroker.pass([verb, ...words].join(" ") + LINE_END);
    const [first = ""] = words;
    if (verb === "PING") this.#unansweredPings += 1;
    else if (verb === "UNSUB") this.#inboxes.delete(first);
    else if (verb === "SUB") this.#subscribed(words);
    // The heartbeats of watch streams are frequent, and have no order with other requests.
    this.#isBrokerBehind ||= verb === "SUB" || (reply !== undefined && !first.includes(".watch.stream."));
  }

  /** Only the broker copies a response to several subscriptions, or chooses one of a queue group. */
  #subscribed([subject = "", ...rest]: readonly string[]): void {
    this.usesQuorum ||= needsQuorum(subject);
    const overlaps = (other: string): boolean =>
      subjectMatches(other, subject) || subjectMatches(subject, other);
    const others = this.#otherInboxes;
    for (const [sid, inbox] of this.#inboxes) {
      if (!overlaps(inbox)) continue;
      this.#inboxes.delete(sid);
      others.add(inbox);
    }
    const isOwn = this.#inboxPrefix !== undefined && subject.startsWith(this.#inboxPrefix);
    if (!isOwn || !BELOW_INBOX.test(subject) || others.size >= INBOXES_MAX) return;
    const isInbox = rest.length === 1 && INBOX.test(subject) && ![...others].some(overlaps);
    if (isInbox && this.#inboxes.size < INBOXES_MAX) this.#inboxes.set(rest[0]!, subject);
    else others.add(subject);
  }

  /** @returns `undefined` unless this is a request whose response is for exactly one subscription of this client. */
  #sidForAnswer({ words: [subject = ""], reply }: Command): string | undefined {
    if (reply === undefined || !USUAL_SUBJECT.test(subject) || !USUAL_SUBJECT.test(reply)) return undefined;
    return this.#sidOf(reply);
  }

  #sidOf(reply: string): string | undefined {
    for (const [sid, inbox] of this.#inboxes) if (subjectMatches(inbox, reply)) return sid;
    return undefined;
  }

  /**
   * A request must not overtake an earlier one, or a subscription for its event or its response. So it waits until the broker has read
   * those, and then until the gateway has read what the broker has for it.
   */
  #awaitBroker(): void {
    this.#passToBroker({ verb: "PING", words: [], headerBytes: 0 });
    this.#toBroker.hold();
  }

  #brokerLine(text: string): number {
    if (text === PONG) this.#brokerPonged();
    else if (text.startsWith("INFO ")) this.dependencies.informed?.(text);
    // While the client's message waits here, its pong is stuck behind that message. The broker gets only whole messages, so ours always fits.
    if (text === PING && (this.#pongs.isClientAlive() || this.#upload.isWaiting))
      this.dependencies.broker.write(PONG);
    // Nothing follows the ping of `#awaitBroker`, so the last pong answers it.
    if (this.#isBrokerBehind && this.#message?.sid !== undefined && this.#unansweredPings === 0) {
      this.#isBrokerBehind = false;
      const release = (): void => this.#toBroker.release();
      Promise.resolve(this.dependencies.gateway()?.flush()).then(release, release);
      return 0;
    }
    this.#toClient.pass(text);
    const bytes = MESSAGE_LINE.exec(text)?.[1];
    return bytes === undefined ? 0 : Number(bytes) + LINE_END.length;
  }

  #brokerPonged(): void {
    this.#unansweredPings -= 1;
    if (this.#isAccepted) return;
    this.#isAccepted = true;
    this.dependencies.accepted?.();
  }

  #clientPayload(bytes: Buffer, isLast: boolean): void {
    if (this.#message === undefined) return this.#toBroker.pass(bytes);
    const { command, sid } = this.#message;
    const whole = this.#upload.add(bytes, isLast);
    if (!isLast) return this.#uploadGoesOn();
    this.#uploadSignAt = undefined;
    this.#message = undefined;
    if (whole === undefined) return;
    this.usesQuorum ||= needsQuorum(command.words[0]!, whole.subarray(command.headerBytes, -LINE_END.length));
    if (sid !== undefined && this.#inboxes.has(sid) && this.#callGateway(command, sid, whole))
      return this.#handedOver();
    this.#passToBroker(command);
    this.#toBroker.pass(whole);
  }

  /** @returns False if the gateway has stopped meanwhile, or if the message is malformed. The broker then tells the client. */
  #callGateway(command: Command, sid: string, bytes: Buffer): boolean {
    const { words, reply = "", headerBytes } = command;
    const end = bytes.length - LINE_END.length;
    if (bytes.toString("latin1", end) !== LINE_END || headerBytes > end) return false;
    const message = {
      subject: words[0]!,
      reply,
      headers: headerBytes === 0 ? undefined : readHeaderBlock(bytes.subarray(0, headerBytes)).headers,
      payload: bytes.subarray(headerBytes, end),
      noResponders: false,
    };
    const answer = this.options.hasSecret ? THROUGH_BROKER : this.#answer.bind(this, reply, sid);
    return this.dependencies.gateway()?.call(message, answer) === true;
  }

  /** On a slow link, the client's own ping waits behind its message. A ping from here shows it that the connection works. */
  #uploadGoesOn(): void {
    this.#giveSignOfLife();
    const now = this.dependencies.clock.now();
    if (now - (this.#uploadSignAt ??= now) < UPLOAD_SIGN_MS) return;
    this.#uploadSignAt = now;
    this.tell(PING);
  }

  #handedOver(): void {
    this.#giveSignOfLife();
    this.#requests += 1;
    if (this.#requests % TURN_REQUESTS !== 0) return;
    this.#toBroker.hold();
    this.dependencies.scheduler.post(() => this.#toBroker.release());
  }

  /** The broker ends a connection from which it hears nothing. The client's own pongs may wait for long behind its requests. */
  #giveSignOfLife(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#signOfLifeAt < SIGN_OF_LIFE_MS) return;
    this.#signOfLifeAt = now;
    this.#toBroker.pass(PONG);
  }

  #answer(subject: string, sid: string, payload: Uint8Array, reply?: string, headers?: Headers): boolean {
    if (!this.#inboxes.has(sid)) return false;
    const route = reply === undefined ? `${subject} ${sid}` : `${subject} ${sid} ${reply}`;
    if (headers === undefined) return this.#send(`MSG ${route} ${payload.length}`, [payload]);
    const block = writeHeaderBlock(headers);
    return this.#send(`HMSG ${route} ${block.length} ${block.length + payload.length}`, [block, payload]);
  }

  #send(line: string, parts: readonly Uint8Array[]): boolean {
    const head = Buffer.from(line + LINE_END, "latin1");
    return this.#toClient.insert([head, ...parts, MESSAGE_END], UNSENT_BYTES_MAX);
  }
}
