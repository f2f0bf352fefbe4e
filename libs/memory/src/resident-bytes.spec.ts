import { residentBytes } from "./resident-bytes";

it("gives the last resident size while no file descriptor is free", () => {
  const last = residentBytes();
  const rss = jest.spyOn(process.memoryUsage, "rss").mockImplementation(() => {
    throw new Error("EMFILE: too many open files, uv_resident_set_memory");
  });
  try {
    expect(last).toBeGreaterThan(0);
    expect(residentBytes()).toBe(last);
  } finally {
    rss.mockRestore();
  }
});
