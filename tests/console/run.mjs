// Goes through every page of the web console in a browser, on a running world that it breaks.
import { parseArgs } from "node:util";
import { everyoneCanUseIt } from "./appearance.mjs";
import { failuresMissTheTarget } from "./availability.mjs";
import { backupsHaveAnAge } from "./backups.mjs";
import { browser, Watch } from "./browser.mjs";
import { hold, total } from "./checks.mjs";
import { conflictIsPutBack } from "./conflicts.mjs";
import { costFollowsPrices } from "./cost.mjs";
import { recordsAreEdited } from "./data.mjs";
import { firstLoad } from "./first_load.mjs";
import { everyRecordIsShown } from "./large_records.mjs";
import { lossIsForetold } from "./loss.mjs";
import { mapShowsCuts } from "./map.mjs";
import { pictures } from "./pictures.mjs";
import { plansAreReckoned } from "./plan.mjs";
import { pendingWorkIsNamed, residencyIsShown, usersAreManaged } from "./residency.mjs";
import { mapShowsRoutes } from "./routing.mjs";
import { shardsAreShown } from "./shards.mjs";
import { tokensAreAsked } from "./sign_in.mjs";
import { statementsAreRun } from "./sql.mjs";
import { runsAreReported } from "./sql_editor.mjs";
import { strandedWriteIsReplayed } from "./stranded.mjs";
import { cacheLimitIsShown, dialsAreTurned } from "./tables.mjs";
import { trafficIsShown } from "./traffic.mjs";
import { usersSeeTheirPart } from "./users.mjs";
import { TIMEOUT_MS, World } from "./world.mjs";

const { values: options } = parseArgs({ options: { world: { type: "string" }, pictures: { type: "string" } } });
if (options.world === undefined) throw new Error("--world FILE: the description that `cargo xtask` writes");

const world = new World(options.world);
const chromium = await browser();
try {
  await firstLoad(chromium, world);
  const context = await chromium.newContext({ viewport: { width: 1280, height: 860 } });
  const page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const watch = new Watch(page);
  for (const scenario of [
    mapShowsRoutes,
    trafficIsShown,
    mapShowsCuts,
    conflictIsPutBack,
    dialsAreTurned,
    recordsAreEdited,
    everyRecordIsShown,
    costFollowsPrices,
    plansAreReckoned,
    lossIsForetold,
    strandedWriteIsReplayed,
    pendingWorkIsNamed,
    residencyIsShown,
    usersAreManaged,
    backupsHaveAnAge,
    failuresMissTheTarget,
    cacheLimitIsShown,
    statementsAreRun,
    shardsAreShown,
    everyoneCanUseIt,
    tokensAreAsked,
    runsAreReported,
    usersSeeTheirPart,
  ]) {
    // A scenario that cannot continue fails, and the next one still runs.
    await scenario(page, world).catch((error) => hold(false, `${scenario.name}: ${error.message.split("\n")[0]}`));
  }
  const strangers = [...watch.hosts].filter((host) => !host.startsWith("127.0.0.1:"));
  hold(strangers.length === 0, `nobody but the nodes is asked ${strangers.join(", ")}`);
  hold(watch.errors.length === 0, `the browser reports no error ${[...new Set(watch.errors)].join("; ")}`);
  if (options.pictures !== undefined) await pictures(page, world, options.pictures);
} finally {
  await chromium.close();
}
process.exitCode = total();
