/**
 * Chooses the instance for the requests of one subject.
 *
 * | what the client sees                       | what it does                                                              |
 * | ------------------------------------------ | ------------------------------------------------------------------------- |
 * | no response for a second, or no instance yet | It holds new requests, until an instance has answered a probe.            |
 * | a response is late, or is an error          | It checks the instance, as it does each second while it uses it.          |
 * | the instance is silent or unready          | It draws others, until one is ready.                                      |
 * | another one is ready                       | It moves there, and sends one small open read there too.                  |
 * | the new instance has answered a read       | It sends the other open reads there too. Their first response counts.       |
 * | the former one still fails after 1.5 s     | It copies all open reads. The open writes end with an unknown outcome.    |
 * | some seconds have passed                   | It draws again, so that a new instance gets clients.                      |
 *
 * A write is sent again only if it certainly has not arrived. The number of probes doesn't depend on the number of requests.
 */
import { backOffMs, DeadlineTimer, EMPTY_BYTES, messageOf, type Instant } from "@quorate/base";
import { GONE, INSTANCE_HEADER, type ToldInstance } from "../core/instance-subjects";
import { serviceErrorHeaders, serviceErrorOf } from "../headers";
import type { Headers, InstanceState, RequestOptions, RequestResult } from "../transport";
import { Instance } from "./instance";
import { Prober, type DrawListener, type ProberDependencies } from "./prober";

export interface InstanceRequestOptions extends RequestOptions {
  /** Only a request with `false` may reach several instances. */
  readonly isWrite?: boolean;
}

export interface RouteOptions {
  /** A request that has found no instance for this time, or for half of its timeout, ends as "not-sent". Default: at its timeout. */
  readonly holdMs?: number;
  /** Returns that result, with its reason. */
  readonly resultOfHeld?: (subject: string) => RequestResult;
}

interface Request {
  /** `undefined`: it only waits for an instance, and gets an empty response then. */
  readonly payload: Uint8Array | undefined;
  readonly options: InstanceRequestOptions;
  readonly callback: (result: RequestResult) => void;
  readonly deadline: Instant;
  /** The instances to which it was sent. */
  readonly receivers: Instance<Request>[];
}

/** The draws from the first need of another instance until one is ready. */
interface Search {
  readonly since: Instant;
  rounds: number;
  nextAt: Instant;
}

const TICK_MS = 100;
/** A request without a response for so long causes a check. */
const LATE_MS = 250;
const CHECK_EVERY_MS = 500;
/** Quick answers don't show that an instance is ready. They may be refusals inside a batch. */
const CHECK_IN_USE_MS = 1000;
/** The time between two rounds of draws. */
const ROUNDS = { firstMs: 100, maxMs: 1000 };
/** With one of two instances failing, the draws of so many rounds all miss the other in one of 4,000 cases. */
const QUICK_ROUNDS = 4;
const DRAWS_OF_A_ROUND = 3;
/**
 * Rounds stay frequent for a while if the instance is silent. Its broker may be frozen, with all other instances. They come back through
 * other brokers after a second or two, and most draws still go to their old subscriptions.
 */
const AFTER_SILENCE = { roundMsMax: 400, forMs: 3000 };
/** How long a write waits for a ready instance before it goes to an unready one. */
const UNREADY_HOLD_MS = 400;
/** The time after which a client draws again, by the state of its instance. An instance subject lasts longer. */
const STAY_MS: Readonly<Record<InstanceState, number>> = { ready: 5000, spread: 20, unready: 5000 };
const GIVE_UP_MS = 1500;
/** A larger request may be a batch of many calls, which a cluster that stalls must not get twice. */
const TRIAL_BYTES_MAX = 512;
/** gRPC's status code. */
const INVALID_ARGUMENT = 3;

export class Route {
  /** The current instance, and former ones that still have requests. By their ids and connections. */
  readonly #instances = new Map<string, Instance<Request>>();
  /** The requests that wait for an instance, with the end of their wait. */
  readonly #held = new Map<Request, Instant>();
  readonly #prober: Prober;
  readonly #timer: DeadlineTimer;
  #current: Instance<Request> | undefined;
  #search: Search | undefined;
  #chosenAt = -Infinity;
  #drewAt = -Infinity;
  #phase: "choosing" | "stopped" | "closed" = "choosing";

  constructor(
    private readonly subject: string,
    private readonly options: RouteOptions,
    private readonly dependencies: ProberDependencies,
  ) {
    this.#timer = new DeadlineTimer(dependencies.clock, () => this.#tick());
    this.#prober = new Prober(subject, this.#drawListener(), dependencies);
  }

  request(payload: Request["payload"], options: InstanceRequestOptions, callback: Request["callback"]): void {
    this.#place({ payload, options, callback, deadline: this.#now + options.timeoutMs, receivers: [] });
  }

  /** Returns true if a draw has caused the denial. Later requests go to the group, so that the broker denies them too, and their callers hear of it. */
  handleDenialOfGroup(): boolean {
    if (!this.#prober.handleDenial()) return false;
    this.#moveTo(this.#heardOf(this.subject, this.#group, this.#now));
    return true;
  }

  /** Returns false if this route has sent nothing to the instance `id`. */
  handleDenialOf(id: string): boolean {
    const isKnown = this.#prober.isTesting(id) || this.#withId(id).some(({ isGone }) => !isGone);
    if (isKnown) this.#prober.noteUnreachable(id);
    return isKnown;
  }

  /** Sends the requests that wait, and all later ones at once. */
  stop(): void {
    this.#end("stopped");
    for (const request of this.#takeHeld()) this.#sendHeld(request, this.#lastResort);
  }

  /** Called when the connection is lost. The transport itself ends the requests that were sent. */
  close(): void {
    this.#end("closed");
    for (const request of this.#takeHeld()) request.callback({ kind: "not-sent" });
  }

  get #now(): Instant {
    return this.dependencies.clock.now();
  }

  /** The current instance, if its subject works. */
  get #usable(): Instance<Request> | undefined {
    return this.#current?.isGone === false ? this.#current : undefined;
  }

  /** The queue group stands for all instances that can't be reached singly. Its subject is its id. */
  get #group(): ToldInstance {
    return { state: "ready", subject: this.subject, connection: "" };
  }

  get #lastResort(): Instance<Request> {
    // An older subject may have expired, and there is no time to learn that.
    const isRecent = this.#now - this.#chosenAt < STAY_MS.ready;
    return (isRecent ? this.#usable : undefined) ?? new Instance(this.subject, this.subject);
  }

  #end(phase: "stopped" | "closed"): void {
    this.#phase = phase;
    this.#timer.cancel();
    this.#prober.close();
  }

  #place(request: Request): void {
    if (this.#phase === "stopped") return this.#send(request, this.#lastResort);
    const now = this.#now;
    const instance = this.#usable;
    if (instance?.isHeardLately(now) !== true || this.#waitsForBetter(request, instance))
      return this.#hold(request);
    this.#send(request, instance);
    if (now - Math.max(instance.checkedAt, this.#chosenAt) >= CHECK_IN_USE_MS) this.#check(instance);
    if (instance.state === "unready") return this.#searchIfNeeded();
    // A draw may be lost, or find an instance of no use. Then the next one follows soon.
    const drawEveryMs = Math.min(STAY_MS[instance.state], CHECK_EVERY_MS);
    if (this.#hasStayed(instance, now) && now - this.#drewAt >= drawEveryMs) this.#draw();
  }

  #hasStayed({ state }: Instance<Request>, now: Instant): boolean {
    return now - this.#chosenAt >= STAY_MS[state];
  }

  #waitsForBetter({ options }: Request, { state }: Instance<Request>): boolean {
    if (state !== "unready" || options.isWrite === false) return false;
    return this.#now - (this.#runningSearch?.since ?? Infinity) < UNREADY_HOLD_MS;
  }

  #hold(request: Request): void {
    const now = this.#now;
    const { holdMs } = this.options;
    const instance = this.#usable;
    const leftMs = request.deadline - now;
    const until = now + (holdMs === undefined ? leftMs : Math.min(holdMs, leftMs / 2));
    this.#held.set(request, until);
    this.#timer.setBy(Math.min(until, now + TICK_MS));
    if (this.#held.size > 1) return;
    if (instance !== undefined) this.#check(instance);
    this.#searchIfNeeded();
  }

  #takeHeld(): Request[] {
    const held = [...this.#held.keys()];
    this.#held.clear();
    return held;
  }

  /** Called when `instance` is known to answer. */
  #release(instance: Instance<Request>): void {
    if (instance !== this.#usable) return;
    for (const request of [...this.#held.keys()])
      if (!this.#waitsForBetter(request, instance) && this.#held.delete(request))
        this.#sendHeld(request, instance);
  }

  /** The caller has returned, so it can't get the exception for a request that is too large. */
  #sendHeld(request: Request, instance: Instance<Request>): void {
    if (this.#now >= request.deadline) return request.callback({ kind: "not-sent" });
    try {
      this.#send(request, instance);
    } catch (error) {
      request.callback(
        emptyAnswer(serviceErrorHeaders({ code: INVALID_ARGUMENT, message: messageOf(error) })),
      );
    }
  }

  #send(request: Request, instance: Instance<Request>): void {
    const { payload, options, deadline } = request;
    if (payload === undefined) return request.callback(emptyAnswer(undefined));
    const sentAt = this.#now;
    const { subject } = instance;
    const timeoutMs = Math.max(1, deadline - sentAt);
    this.dependencies.transport.request(subject, payload, { ...options, timeoutMs }, (result) => {
      if (result.kind === "answer") instance.heard(sentAt, this.#now);
      // Another instance may have answered it, or it was given up.
      if (!instance.requests.has(request)) return;
      if (subject === this.subject || !isUndelivered(result))
        return this.#received(request, instance, result);
      instance.isGone ||= subject === instance.subject;
      this.#returned(request, instance);
    });
    request.receivers.push(instance);
    instance.requests.set(request, sentAt);
    if (this.#phase === "choosing") this.#timer.setBy(sentAt + LATE_MS);
  }

  #received(request: Request, instance: Instance<Request>, result: RequestResult): void {
    this.#settle(request, result);
    if (result.kind !== "answer") return;
    if (serviceErrorOf(result.headers) !== undefined) this.#check(instance);
    // The response to a write proves less: without a leader, it is refused at once.
    else if (request.options.isWrite === false && this.#instances.size > 1) this.#copyReadsTo(instance);
    if (this.#held.size > 0 && instance.isHeardLately(this.#now)) this.#release(instance);
  }

  /** Called when a request has certainly not reached the service of `instance`. */
  #returned(request: Request, instance: Instance<Request>): void {
    instance.requests.delete(request);
    if (request.receivers.some(({ requests }) => requests.has(request))) return;
    request.receivers.length = 0;
    if (this.#phase === "closed" || this.#now >= request.deadline) request.callback({ kind: "not-sent" });
    else this.#place(request);
  }

  #settle(request: Request, result: RequestResult): void {
    for (const { requests } of request.receivers) requests.delete(request);
    request.callback(result);
  }

  #tick(): void {
    const now = this.#now;
    for (const [request, until] of [...this.#held]) {
      if (until > now || !this.#held.delete(request)) continue;
      request.callback(this.options.resultOfHeld?.(this.subject) ?? { kind: "not-sent" });
    }
    for (const instance of [...this.#instances.values()]) this.#watch(instance, now);
    if (this.#phase !== "choosing") return;
    if (this.#usable?.isHeardLately(now) === true) this.#release(this.#usable);
    this.#searchIfNeeded();
    let next = Infinity;
    for (const until of this.#held.values()) next = Math.min(next, until, now + TICK_MS);
    for (const { requests } of this.#instances.values())
      if (requests.size > 0) next = Math.min(next, now + TICK_MS);
    if (next < Infinity) this.#timer.setBy(next);
  }

  #watch(instance: Instance<Request>, now: Instant): void {
    const [oldest = now] = instance.requests.values();
    if (now - oldest >= LATE_MS || (instance === this.#usable && this.#held.size > 0)) this.#check(instance);
    const current = this.#usable;
    if (current === undefined || instance.requests.size === 0 || !current.isBetterThan(instance, now)) {
      instance.replacedAt = undefined;
      return;
    }
    // When the cluster fails, its instances notice that one after another. So the new one must stay ready.
    this.#check(current);
    const hasTrial = [...instance.requests.keys()].some((request) => current.requests.has(request));
    const trial = hasTrial ? undefined : this.#readsFor(current, instance).find(isSmall);
    if (trial !== undefined) this.#send(trial, current);
    instance.replacedAt = current.isFailing(now) ? undefined : (instance.replacedAt ?? now);
    if (now - (instance.replacedAt ?? now) < GIVE_UP_MS) return;
    this.#copyReadsTo(current);
    // Nobody knows which instance has a write that went to the group.
    if (instance.id === this.subject) return;
    for (const request of [...instance.requests.keys()])
      if (request.options.isWrite !== false) this.#settle(request, { kind: "no-answer", why: "abandoned" });
  }

  /** The other instances may only be slow, so each read stays there too. */
  #copyReadsTo(instance: Instance<Request>): void {
    for (const former of [...this.#instances.values()])
      for (const read of this.#readsFor(instance, former)) this.#send(read, instance);
  }

  /** Returns the open reads of `former` that `instance` would serve better, and has not had yet. */
  #readsFor(instance: Instance<Request>, former: Instance<Request>): Request[] {
    if (instance.isGone || this.#phase === "closed" || !instance.isBetterThan(former, this.#now)) return [];
    return [...former.requests.keys()].filter(
      ({ options, receivers }) => options.isWrite === false && !receivers.includes(instance),
    );
  }

  #check(instance: Instance<Request>): void {
    const sentAt = this.#now;
    const { subject } = instance;
    if (this.#phase !== "choosing" || sentAt - instance.checkedAt < CHECK_EVERY_MS) return;
    instance.checked(sentAt);
    if (subject === this.subject) return this.#draw();
    this.#prober.probe(subject, (result, told) => {
      if (isUndelivered(result)) instance.isGone ||= subject === instance.subject;
      if (result.kind === "answer") {
        instance.heard(sentAt, this.#now);
        instance.state = told?.state ?? instance.state;
        this.#release(instance);
      }
      this.#searchIfNeeded();
    });
  }

  /** Calls that find no leader come back after a delay. A new search for each of them would never slow down. */
  get #runningSearch(): Search | undefined {
    return this.#now - (this.#search?.nextAt ?? -Infinity) <= ROUNDS.maxMs ? this.#search : undefined;
  }

  #searchIfNeeded(): void {
    const now = this.#now;
    const usable = this.#usable;
    const isFailing = [...this.#instances.values()].some(
      (one) =>
        one.isFailing(now) &&
        ((one.requests.size > 0 && one.replacedAt === undefined) || (one === usable && this.#held.size > 0)),
    );
    if (!isFailing && (this.#held.size === 0 || (usable !== undefined && !this.#hasStayed(usable, now))))
      return;
    const search = (this.#search = this.#runningSearch ?? { since: now, rounds: 0, nextAt: now });
    if (now < search.nextAt) return;
    search.rounds += 1;
    const isHurried = usable?.isSilent(now) === true && now - search.since < AFTER_SILENCE.forMs;
    search.nextAt =
      now + Math.min(backOffMs(ROUNDS, search.rounds), isHurried ? AFTER_SILENCE.roundMsMax : Infinity);
    // An instance that still answers after the quick rounds is unready like all others, because the cluster itself fails.
    const isHopeless = search.rounds > QUICK_ROUNDS && usable?.isSilent(now) === false;
    const isUrgent = (isFailing || search.rounds > 1) && !isHopeless;
    for (let draws = isUrgent ? DRAWS_OF_A_ROUND : 1; draws > 0; draws -= 1) this.#draw();
  }

  #draw(): void {
    this.#drewAt = this.#now;
    this.#prober.draw();
  }

  #drawListener(): DrawListener {
    // The group is the last resort, because the broker may give its requests to a silent instance.
    const foundGroup = (sentAt: Instant): void => {
      const usable = this.#usable;
      if (usable === undefined || usable.id === this.subject || usable.isFailing(this.#now))
        this.#consider(this.#heardOf(this.subject, this.#group, sentAt));
    };
    return {
      found: (id, told, sentAt) => this.#consider(this.#heardOf(id, told, sentAt)),
      foundGroup,
      unreachable: (id) => {
        for (const instance of this.#withId(id)) instance.isGone = true;
        foundGroup(this.#now);
      },
      failed: (result) => {
        if (this.#usable?.isHeardLately(this.#now) === true) return;
        this.#search = undefined;
        for (const request of this.#takeHeld()) request.callback(result);
      },
    };
  }

  #withId(id: string): Instance<Request>[] {
    return [...this.#instances.values()].filter((instance) => instance.id === id);
  }

  #heardOf(id: string, { state, subject, connection }: ToldInstance, sentAt: Instant): Instance<Request> {
    for (const [key, other] of this.#instances)
      if (other !== this.#current && other.requests.size === 0) this.#instances.delete(key);
    const key = `${id} ${connection}`;
    const instance = this.#instances.get(key) ?? new Instance<Request>(id, subject);
    this.#instances.set(key, Object.assign(instance, { state, subject, isGone: false }));
    instance.heard(sentAt, this.#now);
    return instance;
  }

  /** Called when a draw has found `instance`. */
  #consider(instance: Instance<Request>): void {
    const now = this.#now;
    const usable = this.#usable;
    const isReady = instance.state !== "unready";
    const hasTurn = usable?.id === this.subject || (usable !== undefined && this.#hasStayed(usable, now));
    if (
      usable === undefined ||
      usable === instance ||
      instance.isBetterThan(usable, now) ||
      (isReady && hasTurn)
    )
      this.#moveTo(instance);
  }

  #moveTo(instance: Instance<Request>): void {
    this.#current = instance;
    this.#chosenAt = this.#now;
    if (instance.state !== "unready") this.#search = undefined;
    this.#release(instance);
    for (const former of [...this.#instances.values()])
      if (former !== instance) this.#watch(former, this.#now);
  }
}

function isSmall({ payload }: Request): boolean {
  return payload!.length <= TRIAL_BYTES_MAX;
}

function emptyAnswer(headers: Headers | undefined): RequestResult {
  return { kind: "answer", payload: EMPTY_BYTES, headers };
}

/** True if a message to an instance subject has certainly reached no service. */
function isUndelivered(result: RequestResult): boolean {
  return result.kind === "answer"
    ? result.headers?.[INSTANCE_HEADER] === GONE
    : result.kind === "no-responders";
}
