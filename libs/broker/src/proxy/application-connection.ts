/**
 * Serves one NATS client at a member's NATS proxy, which stands between applications and the broker.
 *
 * Through the broker, a request and its response would cross six sockets, often only to reach the gateway in
 * this very process. A subject that keeps calls at the client's own member would gain little, because they
 * would still cross the broker. So this connection parses the NATS protocol itself. If the gateway of this
 * process accepts a request, it gets it directly, and the connection writes the responses to the client's
 * socket as the broker would. This *broker bypass* takes two sockets. Everything else is forwarded to the
 * broker.
 *
 * The client must not notice the bypass. That needs care in three places:
 *
 * - Ordering. A request must not overtake what the client has sent through the broker before. For example, a
 *   client subscribes to the events of a key and then puts the key. The put waits until the broker has
 *   answered a ping that was sent after the subscription.
 * - Responses. The bypass is used only if the reply subject matches one plain inbox subscription of this
 *   client. Copies for several subscriptions, and queue groups, are left to the broker.
 * - Liveness. The broker closes a connection from which it receives nothing, and it doesn't see requests that
 *   bypass it. So this connection sends it a `PONG` from time to time. It also answers the broker's pings for
 *   a slow client: see `StandInPongs`.
 *
 * Only the broker checks a secret. It answers no ping before it has accepted the login, so the wait for the
 * first pong also waits for that check. The bypass then allows only what the broker allows every application:
 * the gateway's open subjects, and the user's own inboxes. Other connections of that user may subscribe to
 * these inboxes, also at other members. So the responses to a user with a secret go through the broker.
 */
import type { Duplex } from "node:stream";
import { EMPTY_BYTES, utf8, type Clock, type Scheduler } from "@quorate/base";
import { NO_MEMORY_ERROR, serviceErrorHeaders, subjectMatches, type Headers } from "@quorate/transport";
import { readHeaderBlock, writeHeaderBlock } from "@quorate/transport-nats";
import type { ResponseWriter, GatewayLink } from "./gateway-link";
import {
  parseNatsCommand,
  parseGuardedCommand,
  type NatsCommand,
  type InboxGuardOptions,
} from "./inbox-guard";
import { needsQuorum } from "./lame-duck";
import { LINE_END, NatsPipe } from "./nats-pipe";
import { StandInPongs } from "./stand-in-pongs";
import type { UnreadMessages } from "./unread-messages";
import { Upload, type UploadLimits } from "./upload";

export interface ApplicationConnectionOptions extends InboxGuardOptions {
  /**
   * True if the client has sent credentials of its own, right or wrong. The broker's permissions then protect
   * its inbox.
   */
  readonly hasSecret: boolean;
  /**
   * Only requests whose reply subject has this prefix may bypass the broker. `undefined` turns the bypass
   * off.
   */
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
  readonly gateway: () => Pick<GatewayLink, "accepts" | "call" | "flush"> | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly unread: UnreadMessages;
  /** Called with each INFO line that the broker sends after the first. */
  readonly onInfo?: (line: string) => void;
  /** Called at the broker's first pong, which shows that it has accepted the login. */
  readonly onLoginAccepted?: () => void;
  /** Called with an unexpected exception, which has ended the connection. */
  readonly onBug: (error: unknown) => void;
}

/** A message of the client whose payload is being read. */
interface IncomingMessage {
  readonly command: NatsCommand;
  /** The id of the client's subscription for the response, if this is a request for the gateway. */
  readonly sid: string | undefined;
}

/** The broker's own limit for a line, `max_control_line`. */
const LINE_BYTES_MAX = 4096;
/**
 * The most inbox subscriptions that are tracked for a client, which usually has one or a few. The broker
 * delivers the responses to further ones.
 */
const INBOXES_MAX = 16;
/** Gateways take requests of this size by default, even if the broker takes less. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;
/**
 * The subjects that may bypass the broker. Lines are read as Latin-1 here, and as UTF-8 behind the broker, so
 * only ASCII is the same on both paths.
 */
const ASCII_SUBJECT = /^[!-~]{1,256}$/;
/**
 * After this many requests, the connection yields to the event loop, so that Raft and other clients can run.
 */
const REQUESTS_PER_YIELD = 256;
/**
 * The limit of unsent bytes in the client's socket. Above it, responses go through the broker, which has its
 * own limit for slow consumers.
 */
const UNSENT_BYTES_MAX = 256 * 1024;
/**
 * How often the broker gets a keepalive while requests bypass it. It is less than the broker's
 * `ping_interval`.
 */
const BROKER_KEEPALIVE_MS = 1000;
/**
 * How often a client gets a keepalive while it uploads a message. The client library gives a connection up
 * after a second without receiving a byte.
 */
const UPLOAD_KEEPALIVE_MS = 250;
/** How long a client may read its buffered messages after the broker has closed its connection. */
const DRAIN_TIMEOUT_MS = 10_000;
/** Matches the one wildcard subscription on which a NATS library receives all its responses. */
const WILDCARD_INBOX = /inbox\..*\.[*>]$/i;
const BELOW_INBOX = /inbox\./i;
const MESSAGE_LINE = /^H?MSG .* (\d+)\r\n$/s;
const MESSAGE_END = utf8(LINE_END);
const PING = `PING${LINE_END}`;
const PONG = `PONG${LINE_END}`;
const UPLOAD_TIMEOUT_MESSAGE = "the rest of a message did not arrive in time";
const THROUGH_BROKER: ResponseWriter = () => false;

/** Connects one client to the broker and to the gateway of this process. */
export class ApplicationConnection {
  /** True once the client has made a call that needs a quorum. `LameDuck` disconnects only such clients. */
  usesQuorum = false;
  readonly #toBroker: NatsPipe;
  readonly #toClient: NatsPipe;
  /** The subjects on which the client receives responses, by the ids of their subscriptions. */
  readonly #inboxes = new Map<string, string>();
  readonly #upload: Upload;
  readonly #pongs: StandInPongs;
  /** The client's other subscriptions below an inbox. Some may have ended. */
  readonly #otherInboxes = new Set<string>();
  #inboxPrefix: string | undefined;
  #message: IncomingMessage | undefined;
  #bypassedRequests = 0;
  #unansweredPings = 0;
  #isLoginAccepted = false;
  /**
   * True if the broker may not have processed the login yet, or the last subscription or request that was
   * forwarded to it.
   */
  #isBrokerBehind = true;
  #brokerKeepaliveAt: number;
  /**
   * When the client last got a keepalive during its upload. `undefined` if no message is arriving in chunks.
   */
  #uploadKeepaliveAt: number | undefined;

  constructor(
    private readonly options: ApplicationConnectionOptions,
    private readonly dependencies: ApplicationConnectionDependencies,
  ) {
    const { client, broker, clock, onBug: metBug, incomplete, largeRequests: turns, unread } = dependencies;
    this.#inboxPrefix = options.inboxPrefix;
    this.#brokerKeepaliveAt = clock.now();
    this.#pongs = new StandInPongs(client, clock);
    this.#toBroker = new NatsPipe(client, broker, {
      // The broker doesn't count the verb, and tells the client why it refuses a line.
      lineBytesMax: options.hasSecret ? 2 * LINE_BYTES_MAX : LINE_BYTES_MAX,
      line: (text) => this.#handleClientLine(text),
      payload: (bytes, isLast) => this.#handleClientPayload(bytes, isLast),
      onBug: metBug,
    });
    this.#toClient = new NatsPipe(broker, client, {
      lineBytesMax: Infinity,
      line: (text) => this.#handleBrokerLine(text),
      payload: (bytes) => this.#toClient.forward(bytes),
      onBug: metBug,
      onWrite: () => unread.recordWrite(client),
    });
    const onRefused = (why: "too-late" | "too-many"): void => this.#refuse(why);
    this.#upload = new Upload(options.address, {
      incomplete,
      largeRequests: turns,
      pipe: this.#toBroker,
      onRefused,
    });
    unread.register(client, (subject) => this.#findInboxSid(subject) !== undefined);
    client.on("drain", () => unread.forget(client));
    client.once("close", () => {
      this.#message = undefined;
      this.#upload.close();
      unread.forget(client);
    });
    broker.once("close", () => {
      this.#disableBypass();
      if (client.destroyed) return;
      const drainTimer = clock.setTimer(DRAIN_TIMEOUT_MS, () => client.destroy());
      client.once("close", () => drainTimer.cancel());
    });
  }

  /**
   * Sends the client a line of the protocol. Returns false if it is in the middle of a message, or doesn't
   * read.
   */
  sendLine(line: string): boolean {
    return this.#toClient.insert([utf8(line)], UNSENT_BYTES_MAX);
  }

  #handleClientLine(text: string): number | undefined {
    const { hasSecret } = this.options;
    const command = hasSecret ? parseNatsCommand(text) : parseGuardedCommand(text, this.options);
    if (command === undefined) {
      if (!hasSecret) return undefined;
      this.#disableBypass(); // the line may be a login as another user
      this.#toBroker.forward(text);
      return 0;
    }
    const { args, payloadBytes: bytes } = command;
    // The broker refuses a message that is too large as soon as it has read the line.
    if (bytes === undefined || bytes > Math.max(this.options.payloadBytesMax, REQUEST_BYTES_MAX))
      this.#forwardToBroker(command);
    else {
      const isForGateway = this.dependencies.gateway()?.accepts(args[0]!) === true;
      const sid = isForGateway ? this.#findResponseSid(command) : undefined;
      this.#message = { command, sid };
      if (sid !== undefined && this.#isBrokerBehind) this.#awaitBroker();
      this.#upload.begin(bytes);
    }
    return bytes === undefined ? 0 : bytes + LINE_END.length;
  }

  #disableBypass(): void {
    this.#inboxPrefix = undefined;
    this.#inboxes.clear();
  }

  /**
   * Rejects the current message with the error response that a gateway would send. If that isn't possible,
   * the client loses its connection.
   */
  #refuse(reason: "too-late" | "too-many"): void {
    const { command } = this.#message!;
    const { client, gateway } = this.dependencies;
    const sid = reason === "too-many" && gateway() !== undefined ? this.#findResponseSid(command) : undefined;
    const headers = { ...serviceErrorHeaders(NO_MEMORY_ERROR), "Retry-After": "1" };
    if (sid !== undefined && this.#writeResponse(command.reply!, sid, EMPTY_BYTES, undefined, headers))
      return;
    const line = `-ERR '${reason === "too-many" ? NO_MEMORY_ERROR.message : UPLOAD_TIMEOUT_MESSAGE}'${LINE_END}`;
    if (this.sendLine(line)) client.uncork();
    client.destroy();
  }

  #forwardToBroker({ verb, args, reply }: NatsCommand): void {
    // The line is rebuilt from the parsed command, so the broker can't parse it differently.
    this.#toBroker.forward([verb, ...args].join(" ") + LINE_END);
    const [first = ""] = args;
    if (verb === "PING") this.#unansweredPings += 1;
    else if (verb === "UNSUB") this.#inboxes.delete(first);
    else if (verb === "SUB") this.#trackSubscription(args);
    // The heartbeats of watch streams are frequent, and need no ordering relative to other requests.
    this.#isBrokerBehind ||= verb === "SUB" || (reply !== undefined && !first.includes(".watch.stream."));
  }

  /**
   * Records a subscription of the client. An inbox that overlaps another subscription, or is in a queue
   * group, is left to the broker. Only the broker copies a response to several subscriptions, or picks a
   * member of a group.
   */
  #trackSubscription([subject = "", ...queueAndSid]: readonly string[]): void {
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
    const isInbox = queueAndSid.length === 1 && WILDCARD_INBOX.test(subject) && ![...others].some(overlaps);
    if (isInbox && this.#inboxes.size < INBOXES_MAX) this.#inboxes.set(queueAndSid[0]!, subject);
    else others.add(subject);
  }

  /**
   * Returns the id of the one subscription that gets the response to this request, or `undefined` if there
   * isn't exactly one.
   */
  #findResponseSid({ args: [subject = ""], reply }: NatsCommand): string | undefined {
    if (reply === undefined || !ASCII_SUBJECT.test(subject) || !ASCII_SUBJECT.test(reply)) return undefined;
    return this.#findInboxSid(reply);
  }

  #findInboxSid(reply: string): string | undefined {
    for (const [sid, inbox] of this.#inboxes) if (subjectMatches(inbox, reply)) return sid;
    return undefined;
  }

  /**
   * Pauses the client's input until the broker has caught up. A request must not overtake an earlier one, or
   * a subscription for its event or its response. So it waits until the broker has read those, and then until
   * the gateway has read what the broker has for it.
   */
  #awaitBroker(): void {
    this.#forwardToBroker({ verb: "PING", args: [], headerBytes: 0 });
    this.#toBroker.hold();
  }

  #handleBrokerLine(text: string): number {
    if (text === PONG) this.#handleBrokerPong();
    else if (text.startsWith("INFO ")) this.dependencies.onInfo?.(text);
    // While the client's message waits here, its pong is stuck behind that message. The broker gets only
    // complete messages, so a pong can be inserted at any time.
    if (text === PING && (this.#pongs.isClientAlive() || this.#upload.isWaiting))
      this.dependencies.broker.write(PONG);
    // Nothing follows the ping of `#awaitBroker`, so the last pong answers it.
    if (this.#isBrokerBehind && this.#message?.sid !== undefined && this.#unansweredPings === 0) {
      this.#isBrokerBehind = false;
      const release = (): void => this.#toBroker.release();
      Promise.resolve(this.dependencies.gateway()?.flush()).then(release, release);
      return 0;
    }
    this.#toClient.forward(text);
    const bytes = MESSAGE_LINE.exec(text)?.[1];
    return bytes === undefined ? 0 : Number(bytes) + LINE_END.length;
  }

  #handleBrokerPong(): void {
    this.#unansweredPings -= 1;
    if (this.#isLoginAccepted) return;
    this.#isLoginAccepted = true;
    this.dependencies.onLoginAccepted?.();
  }

  #handleClientPayload(bytes: Buffer, isLast: boolean): void {
    if (this.#message === undefined) return this.#toBroker.forward(bytes);
    const { command, sid } = this.#message;
    const payload = this.#upload.add(bytes, isLast);
    if (!isLast) return this.#keepAliveDuringUpload();
    this.#uploadKeepaliveAt = undefined;
    this.#message = undefined;
    if (payload === undefined) return;
    this.usesQuorum ||= needsQuorum(
      command.args[0]!,
      payload.subarray(command.headerBytes, -LINE_END.length),
    );
    if (sid !== undefined && this.#inboxes.has(sid) && this.#callGateway(command, sid, payload))
      return this.#afterBypassedRequest();
    this.#forwardToBroker(command);
    this.#toBroker.forward(payload);
  }

  /**
   * @returns False if the gateway has stopped meanwhile, or if the message is malformed. The broker then
   *   tells the client.
   */
  #callGateway(command: NatsCommand, sid: string, bytes: Buffer): boolean {
    const { args, reply = "", headerBytes } = command;
    const end = bytes.length - LINE_END.length;
    if (bytes.toString("latin1", end) !== LINE_END || headerBytes > end) return false;
    const message = {
      subject: args[0]!,
      reply,
      headers: headerBytes === 0 ? undefined : readHeaderBlock(bytes.subarray(0, headerBytes)).headers,
      payload: bytes.subarray(headerBytes, end),
      noResponders: false,
    };
    const respond = this.options.hasSecret ? THROUGH_BROKER : this.#writeResponse.bind(this, reply, sid);
    return this.dependencies.gateway()?.call(message, respond) === true;
  }

  /**
   * On a slow link, the client's own ping waits behind its message. A ping from here shows it that the
   * connection works.
   */
  #keepAliveDuringUpload(): void {
    this.#keepBrokerAlive();
    const now = this.dependencies.clock.now();
    this.#uploadKeepaliveAt ??= now;
    if (now - this.#uploadKeepaliveAt < UPLOAD_KEEPALIVE_MS) return;
    this.#uploadKeepaliveAt = now;
    this.sendLine(PING);
  }

  #afterBypassedRequest(): void {
    this.#keepBrokerAlive();
    this.#bypassedRequests += 1;
    if (this.#bypassedRequests % REQUESTS_PER_YIELD !== 0) return;
    this.#toBroker.hold();
    this.dependencies.scheduler.post(() => this.#toBroker.release());
  }

  /**
   * Sends the broker a `PONG` if one is due. The broker closes a connection from which it receives nothing,
   * and the client's own pongs may wait long behind its requests.
   */
  #keepBrokerAlive(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#brokerKeepaliveAt < BROKER_KEEPALIVE_MS) return;
    this.#brokerKeepaliveAt = now;
    this.#toBroker.forward(PONG);
  }

  #writeResponse(
    subject: string,
    sid: string,
    payload: Uint8Array,
    reply?: string,
    headers?: Headers,
  ): boolean {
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
