import { asError, systemClock } from "@quorate/base";
import type { History } from "@quorate/lifecycle";
import type { ProcessEnvironment, RunningService } from "../run-stateless";
import { HistoryBinding, type HistoryBindingOptions } from "./history-binding";

/**
 * Runs a service apart from the members. When its history is replaced, the service starts again within its process. That drops all its
 * caches and direct connections, and ends its watches.
 *
 * @param start `isUnrelated`: the service has served another cluster before, from which this one was not made.
 */
export async function serveOneHistory(
  options: Omit<HistoryBindingOptions, "history">,
  { logger, failed }: Pick<ProcessEnvironment, "logger" | "failed">,
  start: (binding: HistoryBinding, isUnrelated: boolean) => Promise<RunningService>,
): Promise<RunningService> {
  let isStopped = false;
  const replaced = (history: History, isSuccessor: boolean): void => {
    if (isStopped) return;
    logger.warn(
      isSuccessor
        ? "quorate recover has replaced the cluster: starting again"
        : "the cluster is silent, and another one of the same name has a leader: starting again for that one",
      { clusterId: history.clusterId },
    );
    running = running.then((last) => last.stop()).then(() => start(bindingTo(history), !isSuccessor));
    running.catch((error: unknown) => failed(asError(error)));
  };
  const bindingTo = (history?: History): HistoryBinding =>
    new HistoryBinding({ ...options, history }, { clock: systemClock, logger, replaced });
  let running = start(bindingTo(), false);
  const { clientUrls } = await running;
  return {
    ...(clientUrls && { clientUrls }),
    stop: async () => {
      isStopped = true;
      await (await running).stop();
    },
  };
}
