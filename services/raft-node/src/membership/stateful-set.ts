import { readFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { pause, systemClock } from "@quorate/base";
import type { Environment } from "@quorate/options";

/** How long a stopping member waits for the Kubernetes API server, in milliseconds. */
const API_TIMEOUT_MS = 5000;
const RETRY_PAUSE_MS = 500;
/**
 * The status codes and error codes of an API server that is busy or restarting. The next attempt may reach
 * another API server.
 */
const TRANSIENT_ERRORS = [429, 500, 502, 503, 504, "ECONNREFUSED", "ECONNRESET"];

/** The API server of Kubernetes did not say how many pods a StatefulSet has. */
export class ScaleUnknownError extends Error {
  override readonly name = "ScaleUnknownError";
  readonly code = "scale-unknown";
}

/**
 * Splits a pod's name into the name of its StatefulSet and its ordinal. The ordinal is NaN if the name
 * doesn't end in a number.
 */
export function parsePodName(name: string): { readonly set: string; readonly ordinal: number } {
  const [, statefulSetName = name, ordinal] = /^(.*)-(\d+)$/.exec(name) ?? [];
  return { set: statefulSetName, ordinal: Number(ordinal) };
}

/**
 * Asks the Kubernetes API server for a StatefulSet's desired replica count.
 *
 * @param accountDirectory The directory of `--kubernetes-account`. It is read for each request, because the
 *   kubelet renews the token.
 */
export async function readReplicas(
  statefulSetName: string,
  accountDirectory: string,
  env: Environment,
): Promise<number> {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = env;
  if (!host) throw new ScaleUnknownError("KUBERNETES_SERVICE_HOST is not set, so this is no pod");
  const readAccountFile = async (file: string): Promise<string> =>
    (await readFile(join(accountDirectory, file), "utf8")).trim();
  const [token, ca, namespace] = await Promise.all([
    readAccountFile("token"),
    readAccountFile("ca.crt"),
    readAccountFile("namespace"),
  ]);
  const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${statefulSetName}/scale`;
  const headers = { authorization: `Bearer ${token}` };
  const signal = AbortSignal.timeout(API_TIMEOUT_MS);
  for (; ; await pause(RETRY_PAUSE_MS, systemClock)) {
    const response = await new Promise<IncomingMessage | NodeJS.ErrnoException>((resolve) => {
      // Allow a partial chain: Go trusts an intermediate CA without its root, so Kubernetes may provide only
      // the intermediate CA.
      get({ host, port, path, ca, allowPartialTrustChain: true, headers, signal, agent: false }, resolve).on(
        "error",
        resolve,
      );
    });
    if (!("headers" in response)) {
      if (!TRANSIENT_ERRORS.includes(response.code ?? "")) throw response;
    } else if (response.statusCode === 200) {
      const { spec } = (await json(response)) as { readonly spec: { readonly replicas?: number } };
      return spec.replicas ?? 0; // the API server leaves out a 0
    } else {
      response.destroy();
      if (!TRANSIENT_ERRORS.includes(response.statusCode ?? 0))
        throw new ScaleUnknownError(`the API server answers GET ${path} with ${response.statusCode}`);
    }
  }
}
