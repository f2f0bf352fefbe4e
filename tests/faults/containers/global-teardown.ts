import { whatIsMissing } from "./docker-access";
import { isToBeKept, removeOwn } from "./docker-objects";

/** Runs once after all specs here, also after failures. */
export default async function tearDown(): Promise<void> {
  if (whatIsMissing() !== undefined) return;
  if (!isToBeKept()) await removeOwn();
}
