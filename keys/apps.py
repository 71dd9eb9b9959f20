from django.apps import AppConfig
from django.db.models.signals import post_migrate, pre_migrate


class KeysConfig(AppConfig):
    name = "keys"
    verbose_name = "Keys"

    def ready(self) -> None:
        from django.contrib.auth.signals import user_logged_in, user_logged_out, user_login_failed

        from keys.accounts.logins import login_failure_record, login_record, logout_record
        from keys.safeguards import keystore_errors  # noqa: F401 - registers its counter
        from keys.safeguards.migrating import refuse_downgrade, update_groups

        pre_migrate.connect(refuse_downgrade, sender=self)
        post_migrate.connect(update_groups, sender=self)
        user_logged_in.connect(login_record)
        user_logged_out.connect(logout_record)
        user_login_failed.connect(login_failure_record)
