import { assertNever, Deque, type Clock, type Timer, messageOf } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { ClientMemory } from "@quorate/memory";
import { isEmptyRange, type KeyRange, type Revision } from "@quorate/mvcc";
import { traceHeaders } from "@quorate/telemetry";
import type { WatcherQuotas } from "@quorate/tokens";
import {
  hubBytesOf,
  PackedRange,
  type SeenRevision,
  type WatcherNumber,
  type WatcherSpec,
  type WatchItem,
} from "@quorate/watch";
import {
  encodeBeforeEvent,
  encodeWatchId,
  encodeWatchResponse,
  type AnswerAs,
  type WatchRequest,
  type WatchResponse,
} from "@quorate/wire";
import { SharedMessages } from "@quorate/grpc";
import type { QuotaRefusal, Share, WatchOrigin } from "@quorate/protocol";
import {
  goErrorText,
  identityOf,
  quotaExceeded,
  statusOf,
  definite,
  type FailureCode,
  type RequestFailure,
} from "../../call/request-failure";
import type { CallTrace, WatchableRanges } from "../../call/api-method";
import type { AnswerBudget } from "../answer-budget";
import { LargeRevision } from "./large-revision";
import { ProgressRequests } from "./progress-requests";
import { RequestLine } from "./request-line";
import { fragmentsOf, RevisionAnswers, type AnswerForm, type AnswerPart } from "./revision-answers";
import { RevisionRelay } from "./revision-relay";
import { sharedAnswer } from "./shared-answers";
import { inSequence, WaitingLine, type Wait } from "./waiting-line";
import { costOfItems, untilTurn, type WatchTurns } from "./watch-turns";

/** Receives the responses of a stream. */
export interface WatchSink {
  /** True if a response may be written in parts. */
  readonly takesParts?: boolean | undefined;
  /** Takes an encoded WatchResponse, like `StreamSink.send`. @returns false if the stream should wait for `drained`. */
  write(answer: Uint8Array, followingBytes?: number): boolean;
  /** Takes as many of the responses as there is room for. @returns The same as `write`. */
  writeShared(shared: SharedMessages): boolean;
  /** Ends the stream. Nothing is written afterwards. */
  fail(failure: RequestFailure): void;
  /** Called with true when many requests wait for their check, so that no more should be read. */
  busy?(isBusy: boolean): void;
}

export interface WatchStreamOptions {
  readonly share: Share;
  /** True if the gateway watches for a lock or an election. That call was admitted already, so its watchers need no room in memory. */
  readonly isOwn: boolean;
  readonly progressNotifyMs: number;
  /** True if the client wants the stream to end when the cluster has no leader. */
  readonly requiresLeader: boolean;
  readonly fragmentBytes: number;
  /** The largest response that the client accepts, in bytes. */
  readonly answerBytesMax: number;
  /** The most watchers of a stream. More are refused, and the stream continues. */
  readonly watchersMax: number;
}

export interface WatchStreamDependencies {
  readonly clock: Clock;
  readonly sink: WatchSink;
  /** Returns the member that answer headers name. */
  readonly answerAs: () => AnswerAs;
  readonly newest: SeenRevision & { note(revision: number): void };
  /** Memory for revisions that come in parts. */
  readonly answers: AnswerBudget;
  readonly turns: WatchTurns;
  readonly memory: ClientMemory | undefined;
  /** The memory of the waiting requests of all streams. */
  readonly allWaiting: { bytes: number };
  readonly connect: (
    consumer: (items: readonly WatchItem[], delivery: number, origin: WatchOrigin) => void,
  ) => WatchConnection;
  /** Set if tracing is on. Returns `undefined` for a trace that isn't sampled. */
  readonly startSpan?: ((range: KeyRange) => CallTrace | undefined) | undefined;
  /** Called when the fan-out begins to say that it reaches no leader. */
  readonly cutOff: () => void;
  readonly ended: () => void;
  /** `undefined`: the gateway watches for itself, and no event reaches a client. */
  readonly watchable?: WatchableRanges | undefined;
  readonly quotas?: Pick<WatcherQuotas, "isOn" | "claim"> | undefined;
}

type CreateRequest = Extract<WatchRequest, { kind: "create" }>;

/** A watcher of the client. There may be hundreds of thousands, so it keeps no more than it needs. */
interface ClientWatcher {
  readonly watchId: bigint;
  /** The encoded `watchId`, once a response has needed it. */
  idBytes: Uint8Array | undefined;
  readonly spec: WatcherSpec & { readonly range: PackedRange };
  readonly startRevision: Revision;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  readonly number: WatcherNumber;
  /** The store's revision when the watcher was created. `undefined` until then. */
  createdAt: Revision | undefined;
  /** The client has been sent all its events up to this revision. */
  reached: Revision;
  /** True if it was cancelled before its creation was confirmed. Both are confirmed, in this order. */
  isCanceled: boolean;
  /** Set if the gateway has cancelled it. */
  cancelReason: string | undefined;
  /** True if it got events since the last tick of the progress timer. */
  isActive: boolean;
  /** The trace span of the creation, until that is confirmed. */
  span: CallTrace | undefined;
  /** The last revision that came in parts. */
  large: LargeRevision | undefined;
}

/** A create request without a response yet. Answers come in the order of the requests. */
type PendingCreate =
  | { readonly kind: "watcher"; readonly watcher: ClientWatcher }
  | { readonly kind: "refused"; readonly refusal: Refusal };

/** An entry of the output queue: a response, or an action for when everything before it was written. */
type Outgoing =
  | AnswerPart
  | { readonly shared: SharedMessages }
  | { readonly consumed: number }
  | PartOfRevision
  | { readonly relay: RevisionRelay }
  /** The client has read the whole revision. */
  | { readonly sent: LargeRevision; readonly timer: Timer };

interface PartOfRevision {
  readonly part: EventsItem;
  readonly watcher: ClientWatcher;
  readonly large: LargeRevision;
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/** The id in responses to refused create requests, and in those about all watchers. No watcher has it. */
const NO_WATCH_ID = -1n;
/** The memory for requests that wait for their turn or check, for one stream and for all. At either limit, a stream stops reading. */
const WAITING_BYTES_MAX = { own: 1024 * 1024, all: 16 * 1024 * 1024 };
/** The memory of a stream without watchers. */
const STREAM_BYTES = 6 * 1024;
/**
 * The time after which a large revision no longer counts against the budget if its client doesn't read. Other streams wait for
 * it.
 */
const UNREAD_MS = 30_000;

const REFUSED_REVISION = inEtcdsWords(definite("compacted"));
const REFUSED_RANGE = inEtcdsWords(definite("malformed", "mvcc: watcher range is empty"));
const REFUSED_ID = inEtcdsWords(
  definite("malformed", "mvcc: duplicate watch ID provided on the WatchStream"),
);
const REFUSED_NUMBER = withName(definite("too-many-streams", "quorate: too many watchers on this stream"));

/** Why a watcher is not created, and the fields of the response that say so. */
interface Refusal {
  readonly failure: RequestFailure;
  readonly fields: Pick<WatchResponse, "cancelReason" | "failure">;
}

function inEtcdsWords(failure: RequestFailure): Refusal {
  return { failure, fields: { cancelReason: statusOf(failure).message } };
}

/** Only a refusal that etcd doesn't have carries its name. All other responses stay as etcd's are. */
function withName(failure: RequestFailure): Refusal {
  return { failure, fields: { ...inEtcdsWords(failure).fields, failure: identityOf(failure) } };
}

/**
 * A client's Watch stream, with etcd's rules for ids, the order of responses, cancels, progress and fragments. Events come
 * through a `WatchConnection`, which survives the loss of a fan-out.
 *
 * Nothing is written while the client doesn't read. Events are acknowledged to the fan-out only when they were written, and the
 * fan-out stops when its window is full. So a client that never reads takes two windows of memory at most.
 *
 * A new watcher waits for the current users and roles. Events wait for those under which they were written.
 */
export class WatchStream {
  readonly #connection: WatchConnection;
  readonly #byId = new Map<bigint, ClientWatcher>();
  readonly #byNumber = new Map<WatcherNumber, ClientWatcher>();
  readonly #creates = new Deque<PendingCreate>();
  readonly #requests: RequestLine;
  readonly #deliveries = new WaitingLine();
  /** Made when the client first asks for progress. */
  #progress: ProgressRequests | undefined;
  #lastDelivery = 0;
  #isCutOff = false;
  #isBusy = false;
  /** The memory of the requests in `#requests`. */
  #waitingBytes = 0;
  /** The memory of the stream and its watchers. */
  #bytes = 0;
  /** The memory that the fan-out will need for the watchers that it has not confirmed yet. */
  #expectedBytes = 0;
  readonly #outgoing = new Deque<Outgoing>();
  /** For each delivery in `#outgoing`: the revision up to which the client has its events when it is written. */
  readonly #unwritten = new Deque<number>();
  #origin: WatchOrigin = { clusterId: 0n, memberId: 0n, term: 0, authVersion: 0 };
  #nextId = 0n;
  /** Shared by the watchers that were created at these revisions. */
  #seen: SeenRevision | undefined;
  #isBlocked = false;
  /** The revision whose next part waits for memory. The output queue waits with it. */
  #waiting: LargeRevision | undefined;
  #progressTimer: Timer | undefined;
  #isEnded = false;
  readonly #forgetPermissions: (() => void) | undefined;

  constructor(
    private readonly options: WatchStreamOptions,
    private readonly dependencies: WatchStreamDependencies,
  ) {
    this.#connection = dependencies.connect((items, delivery, origin) =>
      this.#admit(items, delivery, origin),
    );
    this.#requests = new RequestLine({
      untilCurrent: this.#untilCurrent(undefined),
      costOf: waitingBytesOf,
      untilTurn: (cost) => untilTurn(dependencies.turns.requests, options.share, cost),
      untilCounted: (refused) => this.#untilCounted(refused),
      handle: (request, overQuota) => this.#handle(request, overQuota),
    });
    this.#count(STREAM_BYTES);
    this.#forgetPermissions = dependencies.watchable?.onChange(() => this.#cancelForbidden());
  }

  get watcherCount(): number {
    return this.#byId.size;
  }

  get requiresLeader(): boolean {
    return this.options.requiresLeader;
  }

  /** True while no fan-out serves it. */
  get isUnserved(): boolean {
    const next = this.#outgoing.peek();
    return this.#connection.isUnserved || (next !== undefined && "relay" in next && next.relay.isUnserved);
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Goes on at another fan-out, if there is a better one. The client notices nothing. */
  move(): void {
    this.#connection.move();
  }

  /** Called when the stream has lost its fan-out. What that one has said no longer counts. */
  fanoutLost(): void {
    this.#isCutOff = false;
  }

  get user(): string | undefined {
    return this.dependencies.watchable?.user();
  }

  /** Revisions by which the client is behind because it doesn't read; 0 if nothing waits. */
  get lagRevisions(): number {
    const newest = this.#newestRevision;
    return Math.max(0, newest - (this.#unwritten.peek() ?? newest));
  }

  get #newestRevision(): Revision {
    return Math.max(this.#connection.revision, this.dependencies.newest.revision) as Revision;
  }

  receive(request: WatchRequest): void {
    if (this.#isEnded) return;
    this.#countWaiting(waitingBytesOf(request));
    this.#requests.add(request);
    const { own, all } = WAITING_BYTES_MAX;
    const isTooMuch = this.#waitingBytes >= own || this.dependencies.allWaiting.bytes >= all;
    // A stream resumes when its last waiting request is done. Without a waiting request, it would never resume.
    if (isTooMuch && this.#waitingBytes > 0) this.#setBusy(true);
  }

  #countWaiting(bytes: number): void {
    this.#waitingBytes += bytes;
    this.dependencies.allWaiting.bytes += bytes;
  }

  #untilCounted(refused: (refusal: QuotaRefusal) => void): Wait | undefined {
    const { watchable, quotas } = this.dependencies;
    const user = quotas?.isOn === true ? watchable?.user() : undefined;
    if (user === undefined) return undefined;
    return (done) =>
      quotas!.claim(user, 1, (refusal) => {
        if (refusal !== undefined) refused(refusal);
        done();
      });
  }

  #untilCurrent(authVersion: number | undefined): Wait | undefined {
    const { watchable } = this.dependencies;
    return watchable && ((done) => watchable.whenCurrent(authVersion, done));
  }

  #setBusy(isBusy: boolean): void {
    if (isBusy === this.#isBusy) return;
    this.#isBusy = isBusy;
    this.dependencies.sink.busy?.(isBusy);
  }

  #handle(request: WatchRequest, overQuota: QuotaRefusal | undefined): void {
    this.#countWaiting(-waitingBytesOf(request));
    this.#carryOut(request, overQuota);
    if (this.#waitingBytes === 0 && !this.#isEnded) this.#setBusy(false);
  }

  #carryOut(request: WatchRequest, overQuota: QuotaRefusal | undefined): void {
    switch (request.kind) {
      case "create":
        return this.#create(request, overQuota);
      case "cancel":
        return this.#cancel(request.watchId);
      case "progress":
        if (this.#byNumber.size === 0) return;
        this.#progress ??= new ProgressRequests(this.dependencies.clock, () => this.#connection.progress([]));
        return this.#progress.request(this.dependencies.newest.revision);
      case "none":
        return;
      default:
        return assertNever(request);
    }
  }

  /** Called when the client reads again. */
  drained(): void {
    this.#isBlocked = false;
    this.#flush();
  }

  /** Frees everything. The client gets no more responses. Idempotent. */
  end(): void {
    if (this.#isEnded) return;
    this.#count(-this.#bytes);
    this.#expect(-this.#expectedBytes);
    this.#isEnded = true;
    this.#progressTimer?.cancel();
    this.#progress?.close();
    this.#forgetPermissions?.();
    this.#requests.clear();
    this.#countWaiting(-this.#waitingBytes);
    this.#deliveries.clear();
    this.#connection.close();
    for (const each of this.#outgoing.drain()) {
      if ("part" in each) each.large.release();
      else if ("relay" in each) each.relay.close();
      else if ("sent" in each) release(each);
    }
    for (const { span, large } of this.#byNumber.values()) {
      span?.left();
      large?.release();
    }
    this.dependencies.ended();
  }

  fail(failure: RequestFailure): void {
    if (this.#isEnded) return;
    for (const { span } of this.#byNumber.values()) span?.end(failure);
    this.end();
    this.dependencies.sink.fail(failure);
  }

  #create(request: CreateRequest, overQuota: QuotaRefusal | undefined): void {
    const packed = PackedRange.of(request.range);
    const forbidden = this.dependencies.watchable?.refusalOfNew(request.range);
    const refusal =
      this.#refusal(request, forbidden) ??
      (overQuota && withName(quotaExceeded(overQuota))) ??
      this.#refusalForMemory(packed);
    const span = this.dependencies.startSpan?.(request.range);
    if (refusal !== undefined) {
      span?.end(refusal.failure);
      this.#creates.push({ kind: "refused", refusal });
      this.#connection.open();
      return this.#answerCreates();
    }
    const { revision, compactRevision } = this.dependencies.newest;
    if (this.#seen?.revision !== revision || this.#seen.compactRevision !== compactRevision)
      this.#seen = { revision, compactRevision };
    const { prevKv, noPut, noDelete, startRevision, progressNotify, fragment } = request;
    const spec = { range: packed, prevKv, noPut, noDelete };
    const number = this.#connection.create(spec, startRevision, traceHeaders(span?.context), this.#seen);
    const watchId = request.watchId === 0n ? this.#takeId() : request.watchId;
    const watcher: ClientWatcher = {
      watchId,
      idBytes: undefined,
      spec,
      startRevision,
      progressNotify,
      fragment,
      number,
      createdAt: undefined,
      reached: Math.max(0, startRevision - 1) as Revision,
      isCanceled: false,
      cancelReason: undefined,
      isActive: false,
      span,
      large: undefined,
    };
    this.#count(bytesOf(packed));
    this.#expect(hubBytesOf(packed));
    this.#byId.set(watcher.watchId, watcher);
    this.#byNumber.set(number, watcher);
    this.#creates.push({ kind: "watcher", watcher });
    if (progressNotify) this.#startProgress();
  }

  #refusal(
    { startRevision, range, watchId }: CreateRequest,
    forbidden: FailureCode | undefined,
  ): Refusal | undefined {
    if (startRevision < 0) return REFUSED_REVISION;
    if (forbidden !== undefined)
      return { failure: definite(forbidden), fields: { cancelReason: reasonOf(forbidden) } };
    if (isEmptyRange(range)) return REFUSED_RANGE;
    if (watchId !== 0n && this.#byId.has(watchId)) return REFUSED_ID;
    return this.#byId.size >= this.options.watchersMax ? REFUSED_NUMBER : undefined;
  }

  #refusalForMemory(range: PackedRange): Refusal | undefined {
    const { isOwn, share } = this.options;
    const text = isOwn ? undefined : this.dependencies.memory?.refusalOf(share, bytesOf(range));
    return text === undefined ? undefined : withName(definite("too-many-streams", text));
  }

  #count(bytes: number): void {
    if (this.#isEnded) return;
    this.#bytes += bytes;
    this.dependencies.memory?.count(this.options.share, bytes);
  }

  #expect(bytes: number): void {
    if (this.#isEnded) return;
    this.#expectedBytes += bytes;
    this.dependencies.memory?.expect(bytes);
  }

  #cancelForbidden(): void {
    for (const watcher of [...this.#byId.values()]) {
      if (watcher.isCanceled) continue;
      const forbidden = this.dependencies.watchable?.refusalOfOpen(watcher.spec.range.unpacked());
      if (forbidden === undefined) continue;
      watcher.isCanceled = true;
      watcher.cancelReason = reasonOf(forbidden);
      if (watcher.createdAt !== undefined) this.#finishCancel(watcher);
    }
    this.#flush();
  }

  #takeId(): bigint {
    while (this.#byId.has(this.#nextId)) this.#nextId += 1n;
    const id = this.#nextId;
    this.#nextId += 1n;
    return id;
  }

  #cancel(watchId: bigint): void {
    const watcher = this.#byId.get(watchId);
    if (watcher === undefined || watcher.isCanceled) return;
    if (watcher.createdAt === undefined) {
      watcher.isCanceled = true; // confirmed later, since the creation must be confirmed first
      return;
    }
    this.#finishCancel(watcher);
    this.#flush();
  }

  #finishCancel(watcher: ClientWatcher): void {
    const { cancelReason } = watcher;
    // A client may go on after the revision in the header, so that must not pass events which this watcher has not got.
    const mayLackEvents =
      cancelReason !== undefined || this.#deliveries.size > 0 || this.#connection.isBehind(watcher.number);
    if (this.#byId.delete(watcher.watchId)) this.#count(-bytesOf(watcher.spec.range));
    if (this.#byNumber.has(watcher.number)) this.#connection.cancel(watcher.number);
    this.#forget(watcher);
    this.#answerWith({
      watchId: watcher.watchId,
      revision: mayLackEvents ? Math.min(watcher.reached, this.#newestRevision) : this.#newestRevision,
      canceled: true,
      ...(cancelReason === undefined ? {} : { cancelReason }),
    });
  }

  #forget({ number, large }: ClientWatcher): void {
    this.#byNumber.delete(number);
    if (large === undefined || large.isComplete) return;
    large.release();
    if (this.#waiting === large) this.#waiting = undefined;
  }

  /** A delivery waits until this gateway knows the users and roles under which its events were written. */
  #admit(items: readonly WatchItem[], delivery: number, origin: WatchOrigin): void {
    const wasCutOff = this.#isCutOff;
    this.#isCutOff = origin.isCutOff === true;
    if (this.#isCutOff && !wasCutOff) this.dependencies.cutOff();
    // A position repeats the last number. It is of no use while deliveries wait. The next one follows within a second.
    if (delivery === this.#lastDelivery && this.#deliveries.size > 0) return;
    this.#lastDelivery = delivery;
    const { authVersion } = origin;
    const mayPass = this.dependencies.watchable?.knows(authVersion) === true;
    const turn =
      items.length === 0
        ? undefined
        : untilTurn(this.dependencies.turns.deliveries, this.options.share, costOfItems(items));
    const wait = inSequence(mayPass ? undefined : this.#untilCurrent(authVersion), turn);
    this.#deliveries.add(() => this.#deliver(items, delivery, origin), wait);
  }

  #deliver(items: readonly WatchItem[], delivery: number, origin: WatchOrigin): void {
    this.#origin = { ...origin, memberId: this.dependencies.answerAs() ?? origin.memberId };
    if (items.length > 0) this.dependencies.newest.note(this.#connection.revision);
    for (const item of items) this.#take(item);
    const next = items.findLast((item) => item.kind === "events")?.next;
    this.#unwritten.push(next === undefined ? this.#connection.revision : next - 1);
    this.#outgoing.push({ consumed: delivery });
    this.#answerCreates(); // the response to a refused create may have waited for a revision
    this.#flush();
  }

  #take(item: WatchItem): void {
    if (item.kind === "progress") return this.#takeProgress(item.revision, item.watchers);
    if (item.kind === "events") return this.#takeEvents(item);
    const watcher = this.#byNumber.get(item.watcher);
    if (watcher === undefined) return; // it was cancelled
    switch (item.kind) {
      case "created":
        watcher.createdAt = item.revision;
        watcher.reached = (item.next - 1) as Revision;
        this.#expect(-hubBytesOf(watcher.spec.range));
        watcher.span?.end(undefined, item.revision);
        watcher.span = undefined;
        return this.#answerCreates();
      case "compacted":
        this.#forget(watcher); // as in etcd, its id stays in use until the client cancels it
        return this.#answerWith({
          watchId: watcher.watchId,
          revision: 0,
          canceled: true,
          compactRevision: item.compactRevision,
        });
      default:
        return assertNever(item);
    }
  }

  /** Answers create requests in order, up to the first one whose result isn't known yet. */
  #answerCreates(): void {
    const { revision } = this.#connection;
    if (revision === 0) return;
    for (let next = this.#creates.peek(); next !== undefined; next = this.#creates.peek()) {
      if (next.kind === "watcher" && next.watcher.createdAt === undefined) break;
      this.#creates.shift();
      if (next.kind === "refused") {
        this.#answerWith({
          watchId: NO_WATCH_ID,
          revision: this.#newestRevision,
          created: true,
          canceled: true,
          ...next.refusal.fields,
        });
        continue;
      }
      // Not the current revision: clients may resume from this one, and later events haven't been sent yet.
      const { watchId, createdAt = revision } = next.watcher;
      this.#answerWith({ watchId, revision: createdAt, created: true });
      if (next.watcher.isCanceled) this.#finishCancel(next.watcher);
    }
    this.#flush();
  }

  #takeEvents(item: EventsItem): void {
    const { watchers, revision, events, nextSub } = item;
    const idBytes: Uint8Array[] = [];
    for (const number of watchers) {
      const watcher = this.#byNumber.get(number);
      if (watcher === undefined) continue; // it was cancelled
      watcher.isActive = true;
      if (nextSub !== undefined || watcher.large?.isComplete === false) this.#takePart(watcher, item);
      else if (watcher.fragment) this.#answerInFragments(watcher, revision, events);
      else if (watchers.length === 1 && events.length === 1)
        this.#answerWithEvent(watcher, revision, events[0]!);
      else idBytes.push((watcher.idBytes ??= ownIdBytes(watcher.watchId)));
      watcher.reached = revision;
    }
    if (idBytes.length === 0) return;
    const rest = sharedAnswer(this.#origin, revision, events);
    this.#outgoing.push({ shared: new SharedMessages(idBytes, rest) });
  }

  /** The most frequent answer. Its event is not copied here. */
  #answerWithEvent({ watchId }: ClientWatcher, revision: Revision, event: Uint8Array): void {
    const head = encodeBeforeEvent({ origin: this.#origin, revision, watchId }, event);
    this.#outgoing.push({ shared: new SharedMessages([head], event) });
  }

  #takePart(watcher: ClientWatcher, part: EventsItem): void {
    const { watchId, number } = watcher;
    const { answers } = this.dependencies;
    const { answerBytesMax, share } = this.options;
    if (watcher.large?.isComplete !== false) {
      const form = this.#formFor(watcher);
      watcher.large = new LargeRevision({ revision: part.next, share, form, answerBytesMax }, answers);
    }
    const { large } = watcher;
    const cancelReason = large.announce(part.events);
    if (cancelReason !== undefined) {
      this.#connection.cancel(number);
      this.#forget(watcher);
      return this.#answerWith({
        watchId,
        revision: watcher.reached,
        canceled: true,
        ...withName(definite("message-too-large", cancelReason)).fields,
      });
    }
    large.isComplete = part.nextSub === undefined;
    this.#outgoing.push({ part, watcher, large });
  }

  #formFor({ fragment }: ClientWatcher): AnswerForm {
    if (fragment) return { kind: "fragments", bytesMax: this.options.fragmentBytes };
    return { kind: this.dependencies.sink.takesParts === true ? "parts" : "whole" };
  }

  /** Adds the part at the head of the queue to its revision, when there is memory for it. */
  #hold(held: PartOfRevision): void {
    const { part, large } = held;
    let isLater = false;
    this.#waiting = large;
    large.add(
      part.events,
      (refusal) => {
        this.#waiting = undefined;
        // All streams that hold memory wait for more. The client reopens this one and continues with the same revision.
        if (refusal !== undefined) return this.fail(definite("stopped"));
        this.#outgoing.shift();
        if (part.nextSub === undefined) this.#sendNext(held);
        if (isLater) this.#flush();
      },
      part.nextSub === undefined,
    );
    isLater = true;
  }

  /** Puts the responses of a complete revision before everything else in the queue. */
  #sendNext({ part: { revision }, watcher: { watchId, spec }, large }: PartOfRevision): void {
    const behind = this.#outgoing.drain();
    const answers = new RevisionAnswers(large.options.form, large.size.bytes, (fragment) =>
      encodeWatchResponse({ origin: this.#origin, revision, watchId, fragment }),
    );
    if (large.mustBeReadAgain) this.#outgoing.push({ relay: this.#relay(spec, large, answers) });
    else {
      for (const part of answers.partsOf(large.take())) this.#outgoing.push(part);
      const timer = this.dependencies.clock.setTimer(UNREAD_MS, () => large.release());
      this.#outgoing.push({ sent: large, timer });
    }
    for (const each of behind) this.#outgoing.push(each);
  }

  #relay(spec: WatcherSpec, { options, size }: LargeRevision, answers: RevisionAnswers): RevisionRelay {
    return new RevisionRelay(
      { spec, revision: options.revision, events: size.events, answers },
      {
        connect: this.dependencies.connect,
        arrived: () => this.#flush(),
        // A response that has begun can't be taken back. The client reopens the stream, and then hears of the compaction.
        compacted: () => this.fail(definite("stopped")),
      },
    );
  }

  #answerInFragments({ watchId }: ClientWatcher, revision: Revision, events: readonly Uint8Array[]): void {
    const parts = fragmentsOf(events, this.options.fragmentBytes);
    parts.forEach((part, at) => {
      this.#answerWith({ watchId, revision, events: part, fragment: at < parts.length - 1 });
    });
  }

  /** Progress follows all events up to `revision` of these watchers. */
  #takeProgress(revision: Revision, numbers: readonly WatcherNumber[]): void {
    const hasBegun = ({ startRevision }: ClientWatcher): boolean => revision >= startRevision;
    if (numbers.length === 0) {
      if (this.#progress?.answered(revision) === false) return;
      if (
        ![...this.#byNumber.values()].every((watcher) => watcher.createdAt !== undefined && hasBegun(watcher))
      )
        return;
      if (this.#byNumber.size > 0) this.#answerWith({ watchId: NO_WATCH_ID, revision });
      return;
    }
    for (const number of numbers) {
      const watcher = this.#byNumber.get(number);
      if (watcher !== undefined && !watcher.isActive && hasBegun(watcher)) {
        this.#answerWith({ watchId: watcher.watchId, revision });
      }
    }
  }

  #startProgress(): void {
    if (this.#progressTimer !== undefined) return;
    this.#progressTimer = this.dependencies.clock.setTimer(this.options.progressNotifyMs, () => {
      this.#progressTimer = undefined;
      const notified = [...this.#byNumber.values()].filter(({ progressNotify }) => progressNotify);
      const quiet = notified.filter((watcher) => watcher.createdAt !== undefined && !watcher.isActive);
      for (const watcher of notified) watcher.isActive = false;
      if (quiet.length > 0) this.#connection.progress(quiet.map(({ number }) => number));
      if (notified.length > 0) this.#startProgress();
    });
  }

  #answerWith(answer: Omit<WatchResponse, "origin">): void {
    this.dependencies.newest.note(answer.revision);
    this.#outgoing.push({ answer: encodeWatchResponse({ origin: this.#origin, ...answer }) });
  }

  /** An error ends only this stream. */
  #flush(): void {
    try {
      this.#write();
    } catch (error) {
      this.fail(definite("internal", `quorate: cannot send a watch response: ${messageOf(error)}`));
    }
  }

  #write(): void {
    const { sink } = this.dependencies;
    while (!this.#isBlocked && this.#waiting === undefined && !this.#isEnded) {
      const next = this.#outgoing.peek();
      if (next === undefined) return;
      if ("part" in next) {
        this.#hold(next);
        continue;
      }
      if ("relay" in next && !next.relay.isDone) {
        const part = next.relay.next();
        if (part === undefined) return;
        this.#writePart(part);
        continue;
      }
      if ("shared" in next) {
        this.#isBlocked = !sink.writeShared(next.shared);
        if (next.shared.left > 0) continue;
      }
      this.#outgoing.shift();
      if ("consumed" in next) {
        this.#unwritten.shift();
        this.#connection.consumed(next.consumed);
      } else if ("sent" in next) release(next);
      else if ("answer" in next) this.#writePart(next);
    }
  }

  #writePart({ head, answer, followingBytes }: AnswerPart): void {
    const bytes = head === undefined ? answer : Buffer.concat([head, answer]);
    this.#isBlocked = !this.dependencies.sink.write(bytes, followingBytes);
  }
}

/** Copies the encoded id out of the encoder's pool, which it would keep in memory. */
function ownIdBytes(watchId: bigint): Uint8Array {
  return new Uint8Array(encodeWatchId(watchId));
}

/** Returns the memory of a watcher. Its keys are copied on their way to the fan-out. */
function bytesOf({ keyBytes }: PackedRange): number {
  return 512 + 3 * keyBytes;
}

/** Returns the memory of a request that waits, which is also its cost in a turn. */
function waitingBytesOf(request: WatchRequest): number {
  const { key, rangeEnd } = request.kind === "create" ? request.range : {};
  return 1024 + 3 * ((key?.length ?? 0) + (rangeEnd?.length ?? 0));
}

/** Go clients log in again when they find etcd's whole text. */
function reasonOf(refusal: FailureCode): string {
  return goErrorText(statusOf(definite(refusal)));
}

function release({ sent, timer }: { readonly sent: LargeRevision; readonly timer: Timer }): void {
  timer.cancel();
  sent.release();
}
