import { asError, systemClock } from "@quorate/base";
import type { ClusterIdentity } from "@quorate/lineage";
import type { ProcessEnvironment, RunningService } from "../run-stateless";
import { ClusterBinding, type ClusterBindingOptions } from "./cluster-binding";

/**
 * Runs a service in a process of its own, bound to one cluster. When that cluster is replaced, the service
 * restarts within its process. That drops all its caches and direct connections, and ends its watches.
 *
 * @param start Starts the service. `isUnrelated` is true if the service has served another cluster before,
 *   which is no ancestor of this one.
 */
export async function serveOneCluster(
  options: Omit<ClusterBindingOptions, "clusterIdentity">,
  { logger, failed }: Pick<ProcessEnvironment, "logger" | "failed">,
  start: (binding: ClusterBinding, isUnrelated: boolean) => Promise<RunningService>,
): Promise<RunningService> {
  let isStopped = false;
  const onClusterReplaced = (clusterIdentity: ClusterIdentity, isSuccessor: boolean): void => {
    if (isStopped) return;
    logger.warn(
      isSuccessor
        ? "a failover or quorate recover has replaced the cluster: starting again"
        : "the cluster is silent, and another one of the same name has a leader: starting again for that one",
      { clusterId: clusterIdentity.clusterId },
    );
    runningService = runningService
      .then((previous) => previous.stop())
      .then(() => start(createBinding(clusterIdentity), !isSuccessor));
    runningService.catch((error: unknown) => failed(asError(error)));
  };
  const createBinding = (clusterIdentity?: ClusterIdentity): ClusterBinding =>
    new ClusterBinding(
      { ...options, clusterIdentity },
      { clock: systemClock, logger, replaced: onClusterReplaced },
    );
  let runningService = start(createBinding(), false);
  const { clientUrls } = await runningService;
  return {
    ...(clientUrls && { clientUrls }),
    stop: async () => {
      isStopped = true;
      await (await runningService).stop();
    },
  };
}
