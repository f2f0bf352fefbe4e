import { openState } from "@quorate/restore";
import { EtcdDatabase } from "./etcd-store";
import { HistoryCopy, UnusableCopyError, type CopyProgress, type AfterStep } from "./history-copy";

/**
 * An opened copy of etcd's key history, stored in `state/` inside `directory`. Disposing of it closes the
 * copy's store and etcd's database.
 */
export interface OpenCopy extends AsyncDisposable {
  readonly directory: string;
  readonly copy: HistoryCopy;
}

export interface OpenCopyOptions {
  readonly directory: string;
  readonly databasePath: string;
  /**
   * The progress that the copy must at least have, according to an earlier run. `undefined` for a new copy.
   */
  readonly expected: CopyProgress | undefined;
  readonly afterStep: AfterStep;
}

/**
 * Opens a copy of etcd's key history, or creates an empty copy.
 *
 * @throws {UnusableCopyError} The copy has less progress than `expectedProgress`, so it has lost its last
 *   changes.
 */
export async function openCopy({
  directory,
  databasePath,
  expected: expectedProgress,
  afterStep,
}: OpenCopyOptions): Promise<OpenCopy> {
  await using cleanupStack = new AsyncDisposableStack();
  const { store } = cleanupStack.use(await openState(directory));
  const copy = new HistoryCopy(store, cleanupStack.use(new EtcdDatabase(databasePath)), afterStep);
  if (copy.progress.step < (expectedProgress?.step ?? 0))
    throw new UnusableCopyError("they are corrupt: their last changes are missing");
  const resources = cleanupStack.move();
  return { directory, copy, [Symbol.asyncDispose]: () => resources.disposeAsync() };
}
