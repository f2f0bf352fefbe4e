import type { Instant } from "@quorate/base";
import { serviceErrorOf } from "../headers";
import type { RequestResult } from "../transport";
import type { Instance } from "./instance";
import type { InstanceSelector } from "./instance-selector";
import type { ProberDependencies } from "./prober";
import { emptyResponse, isUndelivered, type RoutedRequest } from "./routed-request";

/** What the in-flight requests need from their route. */
export interface InFlightHost {
  readonly hasQueuedRequests: () => boolean;
  readonly isClosed: () => boolean;
  /** Asks for a call of `monitor` no later than `at`. */
  readonly scheduleMonitoring: (at: Instant) => void;
  /** Called when `instance` has responded while requests are queued. */
  readonly onResponsive: (instance: Instance<RoutedRequest>) => void;
  /** Routes a request again that has certainly reached no service. */
  readonly retry: (request: RoutedRequest) => void;
}

/** A request that has had no response for this long causes a health check. */
const SLOW_RESPONSE_MS = 250;
/** How long an instance must stay replaced before its in-flight writes are abandoned. */
const ABANDON_AFTER_MS = 1500;
/**
 * The size limit of the read that tests a new instance. A larger request may be a batch of many calls, which
 * a stalled cluster must not get twice.
 */
const TRIAL_READ_BYTES_MAX = 512;

/**
 * Sends the requests of a `Route`, and tracks them until they end. If an instance fails, its reads are sent
 * to the new one too, and its writes end with an unknown outcome.
 */
export class InFlightRequests {
  constructor(
    private readonly groupSubject: string,
    private readonly selector: InstanceSelector,
    private readonly host: InFlightHost,
    private readonly dependencies: Pick<ProberDependencies, "transport" | "clock">,
  ) {}

  get isEmpty(): boolean {
    return this.selector.instances.values().every(({ inFlight }) => inFlight.size === 0);
  }

  send(request: RoutedRequest, instance: Instance<RoutedRequest>): void {
    const { payload, options, deadline } = request;
    if (payload === undefined) return request.callback(emptyResponse(undefined));
    const sentAt = this.#now;
    const { subject } = instance;
    const timeoutMs = Math.max(1, deadline - sentAt);
    this.dependencies.transport.request(subject, payload, { ...options, timeoutMs }, (result) => {
      if (result.kind === "answer") instance.recordResponse(sentAt, this.#now);
      // Another instance may have responded first, or the request was abandoned.
      if (!instance.inFlight.has(request)) return;
      if (subject === this.groupSubject || !isUndelivered(result))
        return this.#handleResult(request, instance, result);
      instance.recordUndelivered(subject);
      this.#handleUndelivered(request, instance);
    });
    request.receivers.push(instance);
    instance.inFlight.set(request, sentAt);
    this.host.scheduleMonitoring(sentAt + SLOW_RESPONSE_MS);
  }

  /**
   * Checks the health of `instance` if requests wait for it, and fails its requests over if the selected
   * instance is better.
   */
  monitor(instance: Instance<RoutedRequest>, now: Instant): void {
    const { selector } = this;
    const [oldestSentAt = now] = instance.inFlight.values();
    const isSlow = now - oldestSentAt >= SLOW_RESPONSE_MS;
    if (isSlow || (instance === selector.current && this.host.hasQueuedRequests()))
      selector.checkHealth(instance);
    const { current } = selector;
    if (instance.inFlight.size > 0 && current?.isBetterThan(instance, now) === true)
      this.#failOver(instance, current, now);
    else instance.cancelFailover();
  }

  get #now(): Instant {
    return this.dependencies.clock.now();
  }

  #handleResult(request: RoutedRequest, instance: Instance<RoutedRequest>, result: RequestResult): void {
    this.#settle(request, result);
    if (result.kind !== "answer") return;
    if (serviceErrorOf(result.headers) !== undefined) this.selector.checkHealth(instance);
    // Only the response to a read shows that the instance works. Without a leader, a write is refused at
    // once.
    else if (request.options.isWrite === false && this.selector.instances.size > 1)
      this.#copyReadsTo(instance);
    if (this.host.hasQueuedRequests() && instance.hasRespondedRecently(this.#now))
      this.host.onResponsive(instance);
  }

  /** Called when a request has certainly not reached the service of `instance`. */
  #handleUndelivered(request: RoutedRequest, instance: Instance<RoutedRequest>): void {
    instance.inFlight.delete(request);
    if (request.receivers.some(({ inFlight }) => inFlight.has(request))) return;
    request.receivers.length = 0;
    if (this.host.isClosed() || this.#now >= request.deadline) request.callback({ kind: "not-sent" });
    else this.host.retry(request);
  }

  #settle(request: RoutedRequest, result: RequestResult): void {
    for (const { inFlight } of request.receivers) inFlight.delete(request);
    request.callback(result);
  }

  #failOver(former: Instance<RoutedRequest>, current: Instance<RoutedRequest>, now: Instant): void {
    // When the whole cluster fails, its instances notice that one after another. So the new instance must
    // prove that it stays ready.
    this.selector.checkHealth(current);
    this.#sendTrialRead(former, current);
    if (current.isFailing(now)) former.cancelFailover();
    else former.markReplaced(now);
    if (former.replacedForMs(now) < ABANDON_AFTER_MS) return;

    this.#copyReadsTo(current);
    // Nobody knows which instance has a write that went to the queue group, so it may be at a healthy one.
    if (former.id === this.groupSubject) return;
    for (const request of [...former.inFlight.keys()])
      if (request.options.isWrite !== false) this.#settle(request, { kind: "no-answer", why: "abandoned" });
  }

  /**
   * Copies one small read to `current`, unless one is in flight there already. If it succeeds, the other
   * reads follow.
   */
  #sendTrialRead(former: Instance<RoutedRequest>, current: Instance<RoutedRequest>): void {
    if ([...former.inFlight.keys()].some((request) => current.inFlight.has(request))) return;
    const read = this.#readsToCopy(former, current).find(isSmall);
    if (read !== undefined) this.send(read, current);
  }

  /**
   * Sends the in-flight reads of all worse instances to `target`. Those instances may only be slow, so each
   * read stays in flight there too.
   */
  #copyReadsTo(target: Instance<RoutedRequest>): void {
    for (const source of [...this.selector.instances.values()])
      for (const read of this.#readsToCopy(source, target)) this.send(read, target);
  }

  /** Returns the in-flight reads of `source` that `target` would serve better, and has not been sent yet. */
  #readsToCopy(source: Instance<RoutedRequest>, target: Instance<RoutedRequest>): RoutedRequest[] {
    if (target.subjectState === "gone" || this.host.isClosed()) return [];
    if (!target.isBetterThan(source, this.#now)) return [];
    return [...source.inFlight.keys()].filter(
      ({ options, receivers }) => options.isWrite === false && !receivers.includes(target),
    );
  }
}

function isSmall({ payload }: RoutedRequest): boolean {
  return payload!.length <= TRIAL_READ_BYTES_MAX;
}
