import files from "node:fs/promises";

/**
 * Returns the paths under which `work` has opened a file for writing and synced it. An SMB client flushes
 * only such files.
 */
export async function syncedDuring(work: () => Promise<unknown>): Promise<string[]> {
  const synced: string[] = [];
  const { open } = files;
  const spy = jest.spyOn(files, "open").mockImplementation(async (path, flags = "r", mode) => {
    const file = await open(path, flags, mode);
    const sync = file.sync.bind(file);
    if (flags !== "r") file.sync = () => sync().then(() => void synced.push(String(path)));
    return file;
  });
  try {
    await work();
    return synced;
  } finally {
    spy.mockRestore();
  }
}
