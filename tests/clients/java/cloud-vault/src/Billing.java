package example;

import java.io.IOException;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.vault.core.lease.SecretLeaseContainer;

/** Prints what Spring Cloud Vault configured and each lease event, and shuts down when its input ends. */
@SpringBootApplication(proxyBeanMethods = false)
class Billing {
    public static void main(String[] arguments) throws IOException {
        try (var context = SpringApplication.run(Billing.class, arguments)) {
            var leases = context.getBean(SecretLeaseContainer.class);
            leases.addLeaseListener(event -> System.out.println("event=" + event.getClass().getSimpleName()));
            leases.addErrorListener((event, error) -> System.out.println("error=" + error));
            System.out.println("greeting=" + context.getEnvironment().getProperty("greeting"));
            System.out.println("user=" + context.getBean(JdbcTemplate.class).queryForObject("SELECT session_user", String.class));
            System.in.readAllBytes();
        }
    }
}
