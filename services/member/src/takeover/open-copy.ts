import { openState } from "@quorate/restore";
import { EtcdDatabase } from "./etcd-store";
import { HistoryCopy, UnusableCopyError, type CopyProgress, type AfterStep } from "./history-copy";

/** A copy of etcd's history in `state/` of a directory, with the files that it has open. */
export interface OpenCopy extends AsyncDisposable {
  readonly directory: string;
  readonly copy: HistoryCopy;
}

export interface OpenCopyOptions {
  readonly directory: string;
  readonly databasePath: string;
  /** How far the copy must have come. `undefined`: it is new. */
  readonly expected: CopyProgress | undefined;
  readonly afterStep: AfterStep;
}

/** @throws {UnusableCopyError} The copy has lost something. */
export async function openCopy({
  directory,
  databasePath,
  expected,
  afterStep: pace,
}: OpenCopyOptions): Promise<OpenCopy> {
  await using stack = new AsyncDisposableStack();
  const { store } = stack.use(await openState(directory));
  const copy = new HistoryCopy(store, stack.use(new EtcdDatabase(databasePath)), pace);
  if (copy.progress.step < (expected?.step ?? 0))
    throw new UnusableCopyError("they are corrupt: their last changes are missing");
  const resources = stack.move();
  return { directory, copy, [Symbol.asyncDispose]: () => resources.disposeAsync() };
}
