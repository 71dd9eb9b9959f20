"""`vertex doctor`: check a running vertex. In a worker it checks the keystore as well."""

from collections.abc import Iterator
from contextlib import redirect_stdout
from io import StringIO
from textwrap import indent
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.template.defaultfilters import pluralize

from keys.erasures.alarms import RESCUE, ROOT_KEY_LOST, root_key_loss
from node.doctor import ADVICE, REMINDER, UNCHECKED, WARNING, Fault, faults, notes


class Command(BaseCommand):
    help = "Check this vertex for problems, and show how to fix them."
    requires_system_checks = []

    def handle(self, *args: Any, **options: Any) -> None:
        wrong, has_warned = 0, False
        for name, fault in self._results():
            if fault is not None:
                wrong += 1
                self.stdout.write(f"{name}: WRONG. {fault.what}\n    To fix it: {fault.mend}")
                continue
            is_unchecked, why = UNCHECKED.get(name, (lambda: False, ""))
            advice = ADVICE[name]().splitlines() if name in ADVICE else []
            if advice and name in WARNING:
                has_warned = True
                self.stdout.write(f"{name}: warning")
            elif advice and name in REMINDER:
                self.stdout.write(f"{name}: recommended steps remain")
            else:
                self.stdout.write(f"{name}: not checked. {why}" if is_unchecked() else f"{name}: ok")
            for line in advice:
                self.stdout.write(f"    {line}")
        for note in notes():
            self.stdout.write(f"note: {note}")
        if wrong:
            if root_key_loss():  # many of the other fixes need a restart
                raise CommandError(f"URGENT: {ROOT_KEY_LOST}. {RESCUE}")
            raise CommandError(
                f"{wrong} problem{pluralize(wrong)} found: fix {pluralize(wrong, 'it,them')} as shown above"
            )
        self.stdout.write("nothing is wrong here, but read the warning" if has_warned else "nothing is wrong")

    def _results(self) -> Iterator[tuple[str, Fault | None]]:
        """Yield each check's result. Then write what the check has printed, indented below the result's line."""
        results = faults()
        while True:
            with redirect_stdout(StringIO()) as printed:
                result = next(results, None)
            if result is None:
                return
            yield result
            self.stdout.write(indent(printed.getvalue(), "    "), ending="")
