"""Protocol sessions. Each session is one run of a protocol, and only one worker at a time may work on it.

| module | task |
| --- | --- |
| `start` | stores a new session and joins its room |
| `services` | wakes and ends sessions |
| `rooms` | creates and joins rooms at the relay |
| `relays`, `relay_health` | list the relays that this vertex may use, and track which of them work |
| `failover` | moves a key generation, import or reshare to another relay |
| `inboxes` | the secret addresses at which relays leave notifications and letters |
| `conflicts` | refuses requests whose share or room is in use |
| `cancelling` | cancels a request whose room isn't full |
| `dispatch` | sends the Celery task that runs a session |
| `signature_queue` | passes signatures to workers without Celery |
| `turns` | shares a worker's threads between sessions and users |
| `lease` | ensures that only one worker works on a session |
| `workload` | counts a worker's sessions, and renews their leases when it is overloaded |
| `worker` | runs a session until it ends or has to wait |
| `runner` | exchanges messages between the protocol and the relay |
| `replay` | does that for sessions that survive a crash |
| `message_log` | stores the messages from which a session is replayed |
| `move_batches` | lets the sessions of a move share commits, disk flushes and requests |
| `exchanges` | sends and receives a session's messages, in one request for a whole batch |
| `long_frames` | splits a frame that is too long for one relay message |
| `refusals`, `failure_notices` | tell the other parties that this vertex won't join, or that its protocol has failed |
| `faults`, `protocol_errors` | the errors of a failed protocol, and the parties that caused them |
| `evidence` | records and verifies evidence that a party cheated |
| `attendance` | finds the parties that have answered and those that are missing, and names them in errors |
| `timing` | measures the phases of a session, and notes slow parties |
| `lateness` | records the parties that were slow or missing |
| `sweep` | continues or ends the sessions of workers that have died |
| `handler` | the interface of the code for one kind of session, such as signing |
| `params`, `signing_requests`, `psbts` | a session's permit and signing requests, as the protocol needs them |
| `receipt_exchange` | exchanges signed receipts with the other parties after the protocol |
| `queries` | the SQL of all these modules |
"""
