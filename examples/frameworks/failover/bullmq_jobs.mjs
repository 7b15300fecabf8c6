// BullMQ: jobs are queued, worked off and answered.
import { readFileSync } from "node:fs";
import { Queue, QueueEvents, Worker } from "bullmq";

const { inside, username, password, timing } = JSON.parse(readFileSync(process.env.CONNECTION ?? "connection.json"));
const connection = {
    name: inside.service,
    sentinels: inside.sentinels.map(([host, port]) => ({ host, port })),
    sentinelUsername: username,
    sentinelPassword: password,
    username,
    password,
    connectTimeout: timing.connect_seconds * 1000,
    socketTimeout: 12000, // gives up a primary that hangs; longer than the 10 seconds that workers and events wait for news
    maxRetriesPerRequest: null, // commands wait for the new primary
    retryStrategy: () => 200,
    sentinelRetryStrategy: () => 200,
    reconnectOnError: (error) => (error.message.startsWith("READONLY") ? 2 : false), // 2: and send the command again
};

const queue = new Queue("mail", { connection });
const events = new QueueEvents("mail", { connection, lastEventId: "0" }); // else it can miss the end of the first job
const worker = new Worker("mail", async (job) => job.data * 2, { connection });
for (const one of [queue, events, worker]) one.on("error", () => {}); // calls tell their own errors

let [done, longest] = [0, 0];
const errors = [];
const end = Date.now() + (process.env.SECONDS_TO_RUN ?? 30) * 1000;
while (Date.now() < end) {
    const began = Date.now();
    try {
        const job = await queue.add("double", 21, { attempts: 5 });
        if ((await job.waitUntilFinished(events, 60000)) !== 42) throw new Error("wrong result");
        done += 1;
    } catch (error) {
        errors.push(error.message);
    }
    longest = Math.max(longest, Date.now() - began);
}
console.log(JSON.stringify({ done, errors: errors.slice(0, 5), longest_seconds: longest / 1000 }));
process.exit();
