/**
 * Sends the requests for a queue group to a responsive instance of its service.
 *
 * The broker gives each request to any member of a queue group, even to one that hangs. It may take minutes
 * until the broker drops that member's connection. A client can't send a write again to try another member,
 * so it must choose before it sends. It sends a *discovery probe* to the group, and the instance that
 * responds reports a subject of its own (see `InstanceSubjects`). The client stays with that instance, and
 * sends it a *health check* when responses are late. The client switches once another instance proves to be
 * better.
 *
 * The broker's permissions apply to single subjects. So the client chooses an instance separately for each
 * subject: see `Route`.
 */
import type { Clock } from "@quorate/base";
import { groupSubjectOf } from "../core/instance-subjects";
import { inboxOf } from "../subject";
import type { RequestResult, Transport } from "../transport";
import type { ProberDependencies } from "./prober";
import type { RequestQueueOptions } from "./request-queue";
import { Route } from "./route";
import type { InstanceRequestOptions } from "./routed-request";

export type { InstanceRequestOptions };

export interface InstanceChoiceOptions
  extends RequestQueueOptions, Pick<ProberDependencies, "onProbeResult"> {}

export class InstanceChoice implements Pick<Transport, "request"> {
  /** The routes, by the subject of their queue group. */
  readonly #routes = new Map<string, Route>();
  readonly #sharedProberDependencies: ProberDependencies;
  #isStopped = false;

  constructor(
    private readonly options: InstanceChoiceOptions,
    private readonly transport: Pick<Transport, "request" | "status" | "onStatus">,
    clock: Clock,
  ) {
    this.#sharedProberDependencies = {
      transport,
      clock,
      reachable: new Map(),
      onProbeResult: options.onProbeResult,
    };
    // After a disconnect, all routes are dropped. The next broker may reach other service instances, and the
    // next login may have other permissions.
    transport.onStatus((status) => {
      if (status === "connected") return;
      const routes = [...this.#routes.values()];
      this.#routes.clear();
      this.#sharedProberDependencies.reachable.clear();
      for (const route of routes) route.close();
    });
  }

  /** Like `Transport.request`, but `payload` must not change before the callback. */
  request(
    subject: string,
    payload: Uint8Array,
    options: InstanceRequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const route = this.#getOrCreateRoute(subject);
    if (route === undefined) this.transport.request(subject, payload, options, callback);
    else route.request(payload, options, callback);
  }

  /**
   * Selects a service instance for `subject` ahead of the first request. `done` gets an empty response on
   * success, and otherwise the failure that a request would have got.
   */
  prepare(subject: string, timeoutMs: number, done: (result: RequestResult) => void): void {
    const route = this.#getOrCreateRoute(subject);
    if (route === undefined) done({ kind: "not-sent" });
    else route.request(undefined, { timeoutMs, isWrite: false }, done);
  }

  /**
   * Handles the broker's permission error for a message to `subject`. Returns true if the denied message was
   * a probe, or was addressed to the subject of a single instance.
   */
  handleDenial(subject: string): boolean {
    const groupSubject = groupSubjectOf(subject);
    if (groupSubject === undefined) return this.#routes.get(subject)?.handleGroupDenial() === true;
    return this.#routes.get(groupSubject)?.handleInstanceDenial(inboxOf(subject)) === true;
  }

  /**
   * Prepares for shutdown: sends the queued requests, and all later requests, without waiting for a probe.
   * The probe's response would arrive only after the connection has closed.
   */
  stop(): void {
    this.#isStopped = true;
    for (const route of this.#routes.values()) route.stop();
  }

  #getOrCreateRoute(subject: string): Route | undefined {
    if (this.transport.status !== "connected") return undefined;
    if (!this.#routes.has(subject) && !this.#isStopped)
      this.#routes.set(subject, new Route(subject, this.options, this.#sharedProberDependencies));
    return this.#routes.get(subject);
  }
}
