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
   * True if the client has sent credentials of its own, whether valid or not. The broker's permissions then
   * protect the client's inbox.
   */
  readonly hasSecret: boolean;
  /**
   * The prefix of this client's own inboxes. A request may bypass the broker (go straight to the gateway in
   * this process) only if its reply subject has this prefix. `undefined` turns the bypass off.
   */
  readonly inboxPrefix: string | undefined;
  /** The client's host and port. */
  readonly address: string;
  /** The broker's `max_payload`. */
  readonly payloadBytesMax: number;
}

export interface ApplicationConnectionDependencies extends UploadLimits {
  readonly client: Duplex;
  /** The proxy's connection to the broker for this client. The client's login has already been sent on it. */
  readonly broker: Duplex;
  /** Returns the gateway of this process, or `undefined` if all requests must go through the broker. */
  readonly gateway: () => Pick<GatewayLink, "accepts" | "call" | "flush"> | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Tracks the messages that clients haven't read yet. */
  readonly unread: UnreadMessages;
  /** Called with each INFO line that the broker sends after the first. */
  readonly onInfo?: (line: string) => void;
  /** Called at the broker's first pong, which shows that the broker has accepted the login. */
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
 * The maximum number of inbox subscriptions that are tracked per client. A client usually has one or a few.
 * Responses to untracked inboxes go through the broker.
 */
const TRACKED_INBOXES_MAX = 16;
/** The request size that gateways accept by default, even if the broker's `max_payload` is lower. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;
/**
 * Matches the subjects that may bypass the broker. The proxy decodes lines as Latin-1, while a gateway behind
 * the broker decodes them as UTF-8. Only an ASCII subject is the same on both paths.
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
 * The interval of keepalives to the broker while a client's requests bypass the broker. It is shorter than
 * the broker's `ping_interval`.
 */
const BROKER_KEEPALIVE_MS = 1000;
/**
 * The interval of keepalives to a client while it uploads a message. The client library drops a connection on
 * which it has received nothing for a second.
 */
const UPLOAD_KEEPALIVE_MS = 250;
/** How long a client may read its buffered messages after the broker has closed its connection. */
const DRAIN_TIMEOUT_MS = 10_000;
/** Matches the one wildcard subscription on which a NATS library receives all its responses. */
const WILDCARD_INBOX = /inbox\..*\.[*>]$/i;
const INBOX_SUBJECT_PATTERN = /inbox\./i;
const MESSAGE_LINE = /^H?MSG .* (\d+)\r\n$/s;
const MESSAGE_END = utf8(LINE_END);
const PING = `PING${LINE_END}`;
const PONG = `PONG${LINE_END}`;
const UPLOAD_TIMEOUT_MESSAGE = "the rest of a message did not arrive in time";
/** A response writer that declines every response, so that the response goes through the broker. */
const RESPOND_THROUGH_BROKER: ResponseWriter = () => false;

/** Connects one client to the broker and to the gateway of this process. */
export class ApplicationConnection {
  /**
   * True once the client has made a call that needs a quorum. When the member loses its quorum, only such
   * clients are disconnected, so that they move to another member (see `LameDuck`).
   */
  usesQuorum = false;
  readonly #pipeToBroker: NatsPipe;
  readonly #pipeToClient: NatsPipe;
  /** The subjects on which the client receives responses, by the ids of their subscriptions. */
  readonly #inboxSubjectsBySid = new Map<string, string>();
  /** Collects the payload of the message that the client is sending. */
  readonly #upload: Upload;
  /** Decides when this connection answers the broker's pings on behalf of a slow client. */
  readonly #standInPongs: StandInPongs;
  /**
   * The subjects of the client's inbox subscriptions whose responses must go through the broker, instead of
   * being written directly to the client. The client may have ended some of these subscriptions since.
   */
  readonly #brokerServedInboxes = new Set<string>();
  #inboxPrefix: string | undefined;
  #incomingMessage: IncomingMessage | undefined;
  #bypassedRequestCount = 0;
  #unansweredPingCount = 0;
  #isLoginAccepted = false;
  /**
   * True if the broker may not yet have processed the client's login, or the last subscription or request
   * that was forwarded to the broker. A request must not bypass the broker while this is true.
   */
  #isBrokerBehind = true;
  #lastBrokerKeepaliveAt: number;
  /**
   * When the client last got a keepalive during its upload. `undefined` if no message is arriving in chunks.
   */
  #uploadKeepaliveAt: number | undefined;

  constructor(
    private readonly options: ApplicationConnectionOptions,
    private readonly dependencies: ApplicationConnectionDependencies,
  ) {
    const { client, broker, clock, onBug, incomplete, largeRequests, unread: unreadMessages } = dependencies;
    this.#inboxPrefix = options.inboxPrefix;
    this.#lastBrokerKeepaliveAt = clock.now();
    this.#standInPongs = new StandInPongs(client, clock);
    this.#pipeToBroker = new NatsPipe(client, broker, {
      // The line limit is higher for a client with credentials. An overlong line then reaches the broker,
      // which enforces its own limit and tells the client why. The broker's limit doesn't count the line's
      // first word, such as `PUB`.
      lineBytesMax: options.hasSecret ? 2 * LINE_BYTES_MAX : LINE_BYTES_MAX,
      line: (text) => this.#handleClientLine(text),
      payload: (bytes, isLastChunk) => this.#handleClientPayload(bytes, isLastChunk),
      onBug,
    });
    this.#pipeToClient = new NatsPipe(broker, client, {
      lineBytesMax: Infinity,
      line: (text) => this.#handleBrokerLine(text),
      payload: (bytes) => this.#pipeToClient.forward(bytes),
      onBug,
      onWrite: () => unreadMessages.recordWrite(client),
    });
    const onRefused = (why: "too-late" | "too-many"): void => this.#refuse(why);
    this.#upload = new Upload(options.address, {
      incomplete,
      largeRequests,
      pipe: this.#pipeToBroker,
      onRefused,
    });
    unreadMessages.register(client, (subject) => this.#findInboxSid(subject) !== undefined);
    client.on("drain", () => unreadMessages.forget(client));
    client.once("close", () => {
      this.#incomingMessage = undefined;
      this.#upload.close();
      unreadMessages.forget(client);
    });
    broker.once("close", () => {
      this.#disableBypass();
      if (client.destroyed) return;
      const drainTimer = clock.setTimer(DRAIN_TIMEOUT_MS, () => client.destroy());
      client.once("close", () => drainTimer.cancel());
    });
  }

  /**
   * Sends the client a protocol line. Returns false if another message is only partly written to the client,
   * or if the client has too many unread bytes.
   */
  sendLine(line: string): boolean {
    return this.#pipeToClient.insert([utf8(line)], UNSENT_BYTES_MAX);
  }

  #handleClientLine(text: string): number | undefined {
    const { hasSecret } = this.options;
    const command = hasSecret ? parseNatsCommand(text) : parseGuardedCommand(text, this.options);
    if (command === undefined) {
      if (!hasSecret) return undefined;
      this.#disableBypass(); // the line may be a login as another user
      this.#pipeToBroker.forward(text);
      return 0;
    }
    const { args, payloadBytes } = command;
    // An oversized message is forwarded without buffering, because the broker refuses it as soon as it has
    // read the line.
    if (
      payloadBytes === undefined ||
      payloadBytes > Math.max(this.options.payloadBytesMax, REQUEST_BYTES_MAX)
    )
      this.#forwardToBroker(command);
    else {
      const isForGateway = this.dependencies.gateway()?.accepts(args[0]!) === true;
      const sid = isForGateway ? this.#findResponseSid(command) : undefined;
      this.#incomingMessage = { command, sid };
      if (sid !== undefined && this.#isBrokerBehind) this.#awaitBroker();
      this.#upload.begin(payloadBytes);
    }
    return payloadBytes === undefined ? 0 : payloadBytes + LINE_END.length;
  }

  #disableBypass(): void {
    this.#inboxPrefix = undefined;
    this.#inboxSubjectsBySid.clear();
  }

  /**
   * Rejects the message that is being uploaded, with the error response that a gateway would send. If no
   * response can be sent, the client is disconnected.
   */
  #refuse(reason: "too-late" | "too-many"): void {
    const { command } = this.#incomingMessage!;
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
    this.#pipeToBroker.forward([verb, ...args].join(" ") + LINE_END);
    const [subjectOrSid = ""] = args;
    if (verb === "PING") this.#unansweredPingCount += 1;
    else if (verb === "UNSUB") this.#inboxSubjectsBySid.delete(subjectOrSid);
    else if (verb === "SUB") this.#trackSubscription(args);
    // After a subscription or a request, later requests must wait for the broker before they bypass it.
    // Heartbeats of watch streams are exempt: they are frequent, and need no ordering relative to other
    // requests.
    this.#isBrokerBehind ||=
      verb === "SUB" || (reply !== undefined && !subjectOrSid.includes(".watch.stream."));
  }

  /**
   * Records a subscription of the client. If an inbox overlaps another subscription, or is in a queue group,
   * its responses are left to the broker. Only the broker can copy a response to several subscriptions, or
   * pick a member of a queue group.
   */
  #trackSubscription([subject = "", ...queueAndSid]: readonly string[]): void {
    this.usesQuorum ||= needsQuorum(subject);
    const overlaps = (other: string): boolean =>
      subjectMatches(other, subject) || subjectMatches(subject, other);
    const brokerServedInboxes = this.#brokerServedInboxes;
    for (const [sid, inbox] of this.#inboxSubjectsBySid) {
      if (!overlaps(inbox)) continue;
      this.#inboxSubjectsBySid.delete(sid);
      brokerServedInboxes.add(inbox);
    }
    const isUnderOwnInboxPrefix = this.#inboxPrefix !== undefined && subject.startsWith(this.#inboxPrefix);
    if (
      !isUnderOwnInboxPrefix ||
      !INBOX_SUBJECT_PATTERN.test(subject) ||
      brokerServedInboxes.size >= TRACKED_INBOXES_MAX
    )
      return;
    const isBypassableInbox =
      queueAndSid.length === 1 && WILDCARD_INBOX.test(subject) && ![...brokerServedInboxes].some(overlaps);
    if (isBypassableInbox && this.#inboxSubjectsBySid.size < TRACKED_INBOXES_MAX)
      this.#inboxSubjectsBySid.set(queueAndSid[0]!, subject);
    else brokerServedInboxes.add(subject);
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
    for (const [sid, inbox] of this.#inboxSubjectsBySid) if (subjectMatches(inbox, reply)) return sid;
    return undefined;
  }

  /**
   * Pauses the client's input until the broker has caught up. A request that bypasses the broker must not
   * overtake an earlier request, or a subscription to its events or its response. So the request waits until
   * the broker has answered a ping, and then until the gateway has read what the broker has sent to it.
   */
  #awaitBroker(): void {
    this.#forwardToBroker({ verb: "PING", args: [], headerBytes: 0 });
    this.#pipeToBroker.hold();
  }

  #handleBrokerLine(text: string): number {
    if (text === PONG) this.#handleBrokerPong();
    else if (text.startsWith("INFO ")) this.dependencies.onInfo?.(text);
    // Answer the broker's ping on behalf of the client in two cases: the client is slow but alive, or this
    // proxy has paused its upload. In the second case the client's own pong is stuck behind the upload. The
    // broker gets only complete messages, so a pong can be inserted at any time.
    if (text === PING && (this.#standInPongs.isClientAlive() || this.#upload.isWaiting))
      this.dependencies.broker.write(PONG);
    // Nothing is sent to the broker after the ping of `#awaitBroker`. So when no ping is unanswered, the
    // broker has caught up, and the client's input can resume.
    if (this.#isBrokerBehind && this.#incomingMessage?.sid !== undefined && this.#unansweredPingCount === 0) {
      this.#isBrokerBehind = false;
      const release = (): void => this.#pipeToBroker.release();
      Promise.resolve(this.dependencies.gateway()?.flush()).then(release, release);
      return 0;
    }
    this.#pipeToClient.forward(text);
    const payloadSize = MESSAGE_LINE.exec(text)?.[1];
    return payloadSize === undefined ? 0 : Number(payloadSize) + LINE_END.length;
  }

  #handleBrokerPong(): void {
    this.#unansweredPingCount -= 1;
    if (this.#isLoginAccepted) return;
    this.#isLoginAccepted = true;
    this.dependencies.onLoginAccepted?.();
  }

  #handleClientPayload(bytes: Buffer, isLastChunk: boolean): void {
    if (this.#incomingMessage === undefined) return this.#pipeToBroker.forward(bytes);
    const { command, sid } = this.#incomingMessage;
    const payload = this.#upload.add(bytes, isLastChunk);
    if (!isLastChunk) return this.#keepAliveDuringUpload();
    this.#uploadKeepaliveAt = undefined;
    this.#incomingMessage = undefined;
    if (payload === undefined) return;
    this.usesQuorum ||= needsQuorum(
      command.args[0]!,
      payload.subarray(command.headerBytes, -LINE_END.length),
    );
    if (sid !== undefined && this.#inboxSubjectsBySid.has(sid) && this.#callGateway(command, sid, payload))
      return this.#afterBypassedRequest();
    this.#forwardToBroker(command);
    this.#pipeToBroker.forward(payload);
  }

  /**
   * Passes a request directly to the gateway of this process. Returns false if the gateway has stopped
   * meanwhile, or if the message is malformed. The message must then go to the broker, which reports the
   * error to the client.
   */
  #callGateway(command: NatsCommand, sid: string, bytes: Buffer): boolean {
    const { args, reply = "", headerBytes } = command;
    const payloadEnd = bytes.length - LINE_END.length;
    if (bytes.toString("latin1", payloadEnd) !== LINE_END || headerBytes > payloadEnd) return false;
    const message = {
      subject: args[0]!,
      reply,
      headers: headerBytes === 0 ? undefined : readHeaderBlock(bytes.subarray(0, headerBytes)).headers,
      payload: bytes.subarray(headerBytes, payloadEnd),
      noResponders: false,
    };
    const respond = this.options.hasSecret
      ? RESPOND_THROUGH_BROKER
      : this.#writeResponse.bind(this, reply, sid);
    return this.dependencies.gateway()?.call(message, respond) === true;
  }

  /**
   * Sends keepalives while a client uploads a long message. On a slow link, the client's own ping is stuck
   * behind that message. A ping from the proxy shows the client that the connection still works.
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
    this.#bypassedRequestCount += 1;
    if (this.#bypassedRequestCount % REQUESTS_PER_YIELD !== 0) return;
    this.#pipeToBroker.hold();
    this.dependencies.scheduler.post(() => this.#pipeToBroker.release());
  }

  /**
   * Sends the broker a `PONG` if one is due. The broker closes a connection from which it receives nothing,
   * and the client's own pongs may be queued for a long time behind its requests.
   */
  #keepBrokerAlive(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#lastBrokerKeepaliveAt < BROKER_KEEPALIVE_MS) return;
    this.#lastBrokerKeepaliveAt = now;
    this.#pipeToBroker.forward(PONG);
  }

  #writeResponse(
    subject: string,
    sid: string,
    payload: Uint8Array,
    reply?: string,
    headers?: Headers,
  ): boolean {
    if (!this.#inboxSubjectsBySid.has(sid)) return false;
    const routingArgs = reply === undefined ? `${subject} ${sid}` : `${subject} ${sid} ${reply}`;
    if (headers === undefined) return this.#send(`MSG ${routingArgs} ${payload.length}`, [payload]);
    const headerBlock = writeHeaderBlock(headers);
    return this.#send(`HMSG ${routingArgs} ${headerBlock.length} ${headerBlock.length + payload.length}`, [
      headerBlock,
      payload,
    ]);
  }

  #send(line: string, parts: readonly Uint8Array[]): boolean {
    const protocolLine = Buffer.from(line + LINE_END, "latin1");
    return this.#pipeToClient.insert([protocolLine, ...parts, MESSAGE_END], UNSENT_BYTES_MAX);
  }
}
