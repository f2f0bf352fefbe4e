/**
 * Routes the requests for one subject to an instance of its service. A route connects three parts:
 *
 * - `InstanceSelector` finds a healthy instance with probes.
 * - `RequestQueue` keeps the requests that wait for an instance.
 * - `InFlightRequests` sends requests, and fails them over to another instance.
 *
 * | what the client sees                         | what it does                                                                     |
 * | -------------------------------------------- | -------------------------------------------------------------------------------- |
 * | no response for a second, or no instance yet | It queues new requests until an instance has responded to a probe.               |
 * | a response is late, or is an error           | It sends a health check, as it does each second while it uses the instance.      |
 * | the instance is unresponsive or unready      | It sends discovery probes until it finds a ready instance.                       |
 * | another instance is ready                    | It selects that one, and sends it a copy of one small in-flight read.            |
 * | the new instance has responded to a read     | It copies the other in-flight reads too. The first response to each counts.      |
 * | the former instance still fails after 1.5 s  | It copies all in-flight reads. The in-flight writes end with an unknown outcome. |
 * | some seconds have passed                     | It sends another discovery probe, so that new instances get clients.             |
 *
 * A write is sent again only if it certainly has not arrived. The number of probes doesn't depend on the
 * number of requests.
 */
import { DeadlineTimer, messageOf, type Instant } from "@quorate/base";
import { serviceErrorHeaders } from "../headers";
import { InFlightRequests, type InFlightHost } from "./in-flight-requests";
import type { Instance } from "./instance";
import { InstanceSelector, type SelectorHost } from "./instance-selector";
import type { ProberDependencies } from "./prober";
import { RequestQueue, type RequestQueueOptions } from "./request-queue";
import { emptyResponse, type InstanceRequestOptions, type RoutedRequest } from "./routed-request";

type RouteState =
  /** Requests go to a selected instance, or wait for one. */
  | "running"
  /** The client is shutting down. Requests are sent at once, without a probe. */
  | "stopped"
  /** The connection is lost. Nothing is sent any more. */
  | "closed";

/** The interval at which a route checks its queued and in-flight requests for timeouts. */
const TIMEOUT_CHECK_INTERVAL_MS = 100;
/**
 * How long writes wait for the search to find a ready instance. After this time, writes are sent to the
 * selected instance although it is unready.
 */
const WAIT_FOR_READY_MS = 400;
/** The gRPC status code INVALID_ARGUMENT. */
const INVALID_ARGUMENT = 3;

export class Route {
  readonly #selector: InstanceSelector;
  readonly #queue: RequestQueue;
  readonly #inFlight: InFlightRequests;
  readonly #timeoutCheckTimer: DeadlineTimer;
  #state: RouteState = "running";

  constructor(
    subject: string,
    options: RequestQueueOptions,
    private readonly dependencies: ProberDependencies,
  ) {
    const callbacks = this.#createCallbacks();
    this.#timeoutCheckTimer = new DeadlineTimer(dependencies.clock, () => this.#checkRequests());
    this.#queue = new RequestQueue(subject, options);
    this.#selector = new InstanceSelector(subject, callbacks, dependencies);
    this.#inFlight = new InFlightRequests(subject, this.#selector, callbacks, dependencies);
  }

  request(
    payload: RoutedRequest["payload"],
    options: InstanceRequestOptions,
    onResult: RoutedRequest["callback"],
  ): void {
    this.#dispatch({
      payload,
      options,
      callback: onResult,
      deadline: this.#now + options.timeoutMs,
      receivers: [],
    });
  }

  /** See {@link InstanceSelector.handleGroupDenial}. */
  handleGroupDenial(): boolean {
    return this.#selector.handleGroupDenial();
  }

  /** See {@link InstanceSelector.handleInstanceDenial}. */
  handleInstanceDenial(id: string): boolean {
    return this.#selector.handleInstanceDenial(id);
  }

  /** Sends the queued requests, and from now on sends each request at once. */
  stop(): void {
    this.#shutDown("stopped");
    for (const request of this.#queue.takeAll()) this.#sendQueued(request, this.#selector.fallbackInstance());
  }

  /**
   * Fails the queued requests when the connection is lost. The transport itself ends the requests that are in
   * flight.
   */
  close(): void {
    this.#shutDown("closed");
    for (const request of this.#queue.takeAll()) request.callback({ kind: "not-sent" });
  }

  get #now(): Instant {
    return this.dependencies.clock.now();
  }

  #createCallbacks(): SelectorHost & InFlightHost {
    return {
      hasQueuedRequests: () => this.#queue.size > 0,
      isClosed: () => this.#state === "closed",
      retry: (request) => this.#dispatch(request),
      scheduleMonitoring: (deadline) => {
        if (this.#state === "running") this.#timeoutCheckTimer.fireBy(deadline);
      },
      onResponsive: (instance) => this.#flushQueue(instance),
      onSelected: (instance) => {
        this.#flushQueue(instance);
        for (const formerInstance of [...this.#selector.instances.values()])
          if (formerInstance !== instance) this.#inFlight.monitor(formerInstance, this.#now);
      },
      onSearchFailed: (result) => {
        for (const request of this.#queue.takeAll()) request.callback(result);
      },
    };
  }

  #shutDown(state: "stopped" | "closed"): void {
    this.#state = state;
    this.#timeoutCheckTimer.cancel();
    this.#selector.close();
  }

  /** Sends a request to the selected instance, or queues it. */
  #dispatch(request: RoutedRequest): void {
    if (this.#state === "stopped") return this.#inFlight.send(request, this.#selector.fallbackInstance());
    const now = this.#now;
    const instance = this.#selector.current;
    if (instance?.hasRespondedRecently(now) !== true || this.#mustWaitForReady(request, instance))
      return this.#enqueue(request);
    this.#inFlight.send(request, instance);
    this.#selector.probeWhileInUse(instance, now);
  }

  /**
   * True if `request` is a write that should wait for a ready instance, instead of going to this unready one.
   */
  #mustWaitForReady({ options }: RoutedRequest, { state }: Instance<RoutedRequest>): boolean {
    if (state !== "unready" || options.isWrite === false) return false;
    return this.#selector.searchDurationMs() < WAIT_FOR_READY_MS;
  }

  #enqueue(request: RoutedRequest): void {
    const now = this.#now;
    const expiresAt = this.#queue.add(request, now);
    this.#timeoutCheckTimer.fireBy(Math.min(expiresAt, now + TIMEOUT_CHECK_INTERVAL_MS));
    // Only the first queued request triggers probes at once. Further probes are sent by the timer.
    if (this.#queue.size > 1) return;
    const { current } = this.#selector;
    if (current !== undefined) this.#selector.checkHealth(current);
    this.#selector.searchIfNeeded();
  }

  /**
   * Called when `instance` has just responded. If it is the selected instance, sends it the queued requests.
   */
  #flushQueue(instance: Instance<RoutedRequest>): void {
    if (instance !== this.#selector.current) return;
    for (const request of this.#queue.toArray()) {
      if (this.#mustWaitForReady(request, instance)) continue;
      if (this.#queue.remove(request)) this.#sendQueued(request, instance);
    }
  }

  /**
   * Sends a request that was queued. If the request is too large, the transport throws. The original caller
   * has returned by now and can't catch the exception, so the caller's callback gets an error response.
   */
  #sendQueued(request: RoutedRequest, instance: Instance<RoutedRequest>): void {
    if (this.#now >= request.deadline) return request.callback({ kind: "not-sent" });
    try {
      this.#inFlight.send(request, instance);
    } catch (error) {
      const headers = serviceErrorHeaders({ code: INVALID_ARGUMENT, message: messageOf(error) });
      request.callback(emptyResponse(headers));
    }
  }

  #checkRequests(): void {
    const now = this.#now;
    this.#queue.expire(now);
    for (const instance of [...this.#selector.instances.values()]) this.#inFlight.monitor(instance, now);
    // A callback may have stopped or closed the route.
    if (this.#state !== "running") return;
    const { current } = this.#selector;
    if (current?.hasRespondedRecently(now) === true) this.#flushQueue(current);
    this.#selector.searchIfNeeded();
    if (this.#queue.size > 0 || !this.#inFlight.isEmpty)
      this.#timeoutCheckTimer.fireBy(Math.min(this.#queue.nextExpiry, now + TIMEOUT_CHECK_INTERVAL_MS));
  }
}
