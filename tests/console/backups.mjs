import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hold } from "./checks.mjs";
import { rowOf, shows } from "./rows.mjs";
import { comes } from "./world.mjs";

/**
 * The console of eu-west shows the age of a backup of us-east, also while us-east is unreachable.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function backupsHaveAnAge(page, world) {
  await page.goto(`${world.endpoint("eu-west")}/#/backups`);
  const alert = page.getByRole("alert");
  await shows(alert, /No backup of the cluster is known/, "a cluster without backups has a warning");

  const folder = await mkdtemp(join(tmpdir(), "lightcone-console-"));
  try {
    // A node refuses a backup while it checks its rows after a change of placement.
    const backUp = () => world.run("backup", "--region", "us-east", "--to", join(folder, "us-east"));
    await comes(() =>
      backUp().then(
        () => true,
        () => false,
      ),
    );
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
  const row = rowOf(page, "One-time backups", "us-east");
  await shows(row, /^us-east [\d.]+ \w+ ago full .*us-east\/0001 /, "another region's backup is shown with its age");
  hold((await alert.count()) === 0, "the warning is gone");

  await world.fault("cut", "us-east");
  try {
    await shows(page.getByRole("status"), /No response from node \d+ in us-east/, "an unreachable node is named");
    await shows(row, / ago full /, "its backup is still shown");
  } finally {
    await world.heal();
  }
}
