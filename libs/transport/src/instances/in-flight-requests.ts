import type { Instant } from "@quorate/base";
import { serviceErrorOf } from "../headers";
import type { RequestResult } from "../transport";
import type { Instance } from "./instance";
import type { InstanceSelector } from "./instance-selector";
import type { ProberDependencies } from "./prober";
import { emptyResponse, isUndelivered, type RoutedRequest } from "./routed-request";

/**
 * The callbacks that `InFlightRequests` needs from its owner, the `Route` that sends one subject's requests
 * to the instances of a service.
 */
export interface InFlightHost {
  readonly hasQueuedRequests: () => boolean;
  readonly isClosed: () => boolean;
  /** Schedules a call of `InFlightRequests.monitor` no later than `deadline`. */
  readonly scheduleMonitoring: (deadline: Instant) => void;
  /** Called when `instance` has responded, and other requests are waiting for a responsive instance. */
  readonly onResponsive: (instance: Instance<RoutedRequest>) => void;
  /** Routes a request again. Only called for a request that has certainly not reached any service. */
  readonly retry: (request: RoutedRequest) => void;
}

/** If a request has had no response for this long, its service instance gets a health check. */
const SLOW_RESPONSE_MS = 250;
/**
 * How long writes may stay in flight at a service instance after a failover to another instance. After this
 * time they are abandoned, with an unknown outcome.
 */
const ABANDON_AFTER_MS = 1500;
/**
 * A newly selected service instance is tested with a copy of one in-flight read. This is the maximum size of
 * that read. A larger request may be a batch of many calls, and a stalled cluster must not get such a batch
 * twice.
 */
const TRIAL_READ_BYTES_MAX = 512;

/**
 * Sends the requests of a `Route` to service instances, and tracks the requests until they end. If an
 * instance fails, its in-flight reads are also sent to the newly selected instance, and its in-flight writes
 * end with an unknown outcome.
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
      // The request has already ended: another instance responded first, or the request was abandoned.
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
   * Sends a health check to `instance` if its responses are late or requests are queued for it. If the
   * selected instance is healthier, fails the in-flight requests over to the selected instance.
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
    // Only a response to a read shows that the instance works. A quick response to a write proves nothing,
    // because a write is rejected at once while there is no leader.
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

  #failOver(
    formerInstance: Instance<RoutedRequest>,
    selectedInstance: Instance<RoutedRequest>,
    now: Instant,
  ): void {
    // When the whole cluster fails, its instances notice the failure one after another. The newly selected
    // instance may just not have noticed yet, so check that it stays ready.
    this.selector.checkHealth(selectedInstance);
    this.#sendTrialRead(formerInstance, selectedInstance);
    if (selectedInstance.isFailing(now)) formerInstance.cancelFailover();
    else formerInstance.markReplaced(now);
    if (formerInstance.replacedForMs(now) < ABANDON_AFTER_MS) return;

    this.#copyReadsTo(selectedInstance);
    // A write that was sent to the queue group is not abandoned. The broker chose its receiver, which may be
    // a healthy instance.
    if (formerInstance.id === this.groupSubject) return;
    for (const request of [...formerInstance.inFlight.keys()])
      if (request.options.isWrite !== false) this.#settle(request, { kind: "no-answer", why: "abandoned" });
  }

  /**
   * Tests the selected instance (`current`) with a copy of one small read that is in flight at `former`,
   * unless such a copy is in flight already. If that read succeeds, the other reads are copied too.
   */
  #sendTrialRead(former: Instance<RoutedRequest>, current: Instance<RoutedRequest>): void {
    if ([...former.inFlight.keys()].some((request) => current.inFlight.has(request))) return;
    const read = this.#readsToCopy(former, current).find(isSmallEnoughForTrialRead);
    if (read !== undefined) this.send(read, current);
  }

  /**
   * Sends `target` a copy of each read that is in flight at a less healthy instance. That instance may only
   * be slow, so the original read stays in flight too.
   */
  #copyReadsTo(target: Instance<RoutedRequest>): void {
    for (const source of [...this.selector.instances.values()])
      for (const read of this.#readsToCopy(source, target)) this.send(read, target);
  }

  /**
   * Returns the in-flight reads of `source` that have not been sent to `target` yet. Returns none unless
   * `target` is healthier than `source`.
   */
  #readsToCopy(source: Instance<RoutedRequest>, target: Instance<RoutedRequest>): RoutedRequest[] {
    if (target.subjectState === "gone" || this.host.isClosed()) return [];
    if (!target.isBetterThan(source, this.#now)) return [];
    return [...source.inFlight.keys()].filter(
      ({ options, receivers }) => options.isWrite === false && !receivers.includes(target),
    );
  }
}

function isSmallEnoughForTrialRead({ payload }: RoutedRequest): boolean {
  return payload!.length <= TRIAL_READ_BYTES_MAX;
}
