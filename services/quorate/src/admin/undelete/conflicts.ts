/** Finds objects that were right in their time, but clash with the cluster as it is now. */
import { prefix, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS } from "../../connection/retries";
import { addressesOfService, encryptionKeyOf } from "./kubernetes-values";
import { namesOf } from "./undo-output";
import type { UndoStep } from "./undo-step";

type Client = Pick<QuorateClient, "pages">;

export async function conflictWarnings(writes: readonly UndoStep[], client: Client): Promise<string[]> {
  const of = (resource: string): UndoStep[] =>
    writes.filter(({ object }) => object?.resource === resource && object.group === undefined);
  try {
    return [
      ...(await takenAddresses(of("services/specs"), client)),
      ...(await unusedKeys(of("secrets"), client)),
    ];
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "PERMISSION_DENIED") throw error;
    return [
      "This user may not read all Services and Secrets, so their addresses and encryption keys were not compared",
    ];
  }
}

async function takenAddresses(services: readonly UndoStep[], client: Client): Promise<string[]> {
  const [wanted, warnings] = [new Map<string, string>(), new Array<string>()];
  for (const { past } of services)
    for (const address of addressesOfService(past.value) ?? []) wanted.set(address, past.keyText);
  if (services.some(({ past }) => addressesOfService(past.value) === undefined))
    warnings.push(
      "An encrypted Service keeps its cluster IP and node ports. Check that no other one has taken them since",
    );
  if (wanted.size === 0) return warnings;
  const written = new Set(services.map(({ past }) => past.keyText));
  for await (const { keyText, value } of liveOnes(services[0]!, client))
    for (const address of written.has(keyText) ? [] : (addressesOfService(value) ?? []))
      if (wanted.has(address))
        warnings.push(
          `${wanted.get(address)} comes back with the ${address}, which ${keyText} has now. Afterwards, delete one of them and create it again`,
        );
  return warnings;
}

async function unusedKeys(secrets: readonly UndoStep[], client: Client): Promise<string[]> {
  const unused = Map.groupBy(secrets, ({ past }) => encryptionKeyOf(past.value));
  unused.delete(undefined);
  if (unused.size > 0)
    for await (const { value } of liveOnes(secrets[0]!, client)) {
      unused.delete(encryptionKeyOf(value));
      if (unused.size === 0) break;
    }
  return [...unused].map(
    ([key, steps]) =>
      `No live Secret uses the encryption key ${key}, which these need: ${namesOf(steps)}. ` +
      "Make sure that the API servers still have that key. Otherwise every list of Secrets fails",
  );
}

/** The objects of the same resource in all namespaces. */
async function* liveOnes({ object }: UndoStep, client: Client): AsyncGenerator<KeyValue> {
  const range = prefix(`${object!.prefix}${object!.resource}/`);
  for await (const { keyValues } of client.pages(range, { timeoutMs: CALL_TIMEOUT_MS })) yield* keyValues;
}
